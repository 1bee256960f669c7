//! Arbitrary input never makes a node panic or wait beyond the configured limits.

use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use link::Security;

use crate::memory::{From, Memory, PacketFate};
use crate::node::{ECHO, Event, setup, soon};

/// Generates random bytes, some of which resemble a handshake message.
fn bytes() -> impl Strategy<Value = Vec<u8>> {
    let any_bytes = || proptest::collection::vec(any::<u8>(), 0..300);
    let message = (0..7_u8, any_bytes()).prop_map(|(kind, payload)| {
        let length = u16::try_from(payload.len()).unwrap().to_le_bytes();
        [b"HFLK".as_slice(), &[kind], &length, &payload].concat()
    });

    prop_oneof![
        any_bytes(),
        message.clone(),
        (message, any_bytes()).prop_map(|(message, rest)| [message, rest].concat())
    ]
}

/// Generates the fields of arbitrary frames from an authenticated peer. [`forge`] adds a valid checksum.
fn payloads() -> impl Strategy<Value = Vec<(u8, u8, u64, Vec<u8>)>> {
    let payload = prop_oneof![
        proptest::collection::vec(any::<u8>(), 0..40),
        (0..400_u16, any::<u32>(), any::<u32>(), 0..20_usize).prop_map(|(kind, length, window, bytes)| {
            let length = length % 40;
            let head = [
                kind.to_le_bytes().as_slice(),
                &length.to_le_bytes(),
                &window.to_le_bytes(),
            ]
            .concat();
            [head, vec![0; bytes]].concat()
        }),
    ];

    proptest::collection::vec((0..10_u8, 0..16_u8, 0..4_u64, payload), 1..12)
}

pub(crate) fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
}

proptest! {
    #[test]
    fn arbitrary_bytes_from_an_unauthenticated_client_close_the_connection(bytes in bytes(), is_insecure in any::<bool>()) {
        runtime().block_on(async {
            let network = Memory::new();
            let mut setup = setup(1, "one:7901");
            if is_insecure {
                setup.options.security = Security::Insecure;
            }
            let _one = setup.start(&network).await;

            let mut stranger = network.connect("one:7901").unwrap();
            stranger.write_all(&bytes).await.unwrap();
            let mut answer = Vec::new();

            // The node closes the connection immediately, or at the handshake timeout.
            let read = tokio::time::timeout_at(soon(), stranger.read_to_end(&mut answer)).await;
            prop_assert!(read.is_ok());
            prop_assert!(answer.len() < 4096);
            Ok(())
        })?;
    }

    #[test]
    fn any_frames_of_a_peer_end_the_connection_or_are_served(frames in payloads()) {
        runtime().block_on(async {
            let network = Memory::new();
            // Insecure frames are not authenticated, so the interceptor can substitute forged frames.
            let insecure = |id, address| {
                let mut setup = setup(id, address);
                setup.options.security = Security::Insecure;
                setup
            };

            let forged = std::sync::Mutex::new(Vec::new());
            network.set_middle(move |passing| {
                let mut hello = forged.lock().unwrap();
                match (passing.from, passing.is_handshake, passing.index) {
                    (_, true, 0) => hello.extend_from_slice(&passing.bytes),
                    (From::Dialler, false, 0) => {
                        let seed = checksum_seed(&hello);
                        let forged = frames.iter().enumerate();
                        let forged = forged.flat_map(|(index, frame)| forge(seed, index as u32, frame));
                        return PacketFate::Pass(forged.collect());
                    }
                    _ => {}
                }
                PacketFate::Pass(passing.bytes)
            });

            let one = insecure(1, "one:7901").start(&network).await;
            let two = insecure(2, "two:7901").start(&network).await;

            // The result of this call is irrelevant. The node only has to keep serving other peers.
            drop(one.ask(&two, ECHO, "x").await);

            network.clear_middle();
            let three = insecure(3, "three:7901").start(&network).await;
            prop_assert_eq!(three.ask(&two, ECHO, "x").await.unwrap(), "x");

            let forged = |event: &Event| matches!(event, Event::Lost(_, _, link::LossReason::Forged(0)));
            prop_assert!(!two.seen.events().iter().any(forged), "the frames were not let in");
            Ok(())
        })?;
    }
}

/// Returns the checksum seed, which both ends derive from the first handshake messages.
fn checksum_seed(first_messages: &[u8]) -> u32 {
    let hash = ring::digest::digest(&ring::digest::SHA256, first_messages);
    crc32c::crc32c_append(1, hash.as_ref())
}

fn forge(seed: u32, sequence: u32, (kind, flags, call, payload): &(u8, u8, u64, Vec<u8>)) -> Vec<u8> {
    let length = u32::try_from(14 + payload.len() + 4).unwrap();
    let mut frame = [length.to_le_bytes(), sequence.to_le_bytes()].concat();
    frame.extend([*kind, *flags]);
    frame.extend(call.to_le_bytes());
    frame.extend(payload);

    let sum = crc32c::crc32c_append(seed, &u64::from(sequence).to_le_bytes());
    let sum = crc32c::crc32c_append(sum, &frame);
    frame.extend(sum.to_le_bytes());
    frame
}
