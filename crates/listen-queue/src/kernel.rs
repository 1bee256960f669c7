//! What Linux says about a listen queue, and a rule as a classic BPF program.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::LazyLock;
use std::time::Instant;

use libc::{
    BPF_ABS, BPF_ALU, BPF_AND, BPF_B, BPF_IMM, BPF_JA, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_LD, BPF_LDX, BPF_MEM,
    BPF_MISC, BPF_MUL, BPF_RET, BPF_RSH, BPF_ST, BPF_TAX, BPF_TXA, BPF_W, BPF_X, BPF_XOR,
};
use socket2::{SockFilter, SockRef};

use crate::rule::{IPV4, Prefix, Rule, Source};

/// A filter returns how many bytes of the packet to keep.
const PASS: u32 = u32::MAX;
const DROP: u32 = 0;
/// Offsets in a packet, which a filter sees from the TCP header on.
const TCP_PORTS: u32 = 0;
const IP_VERSION: u32 = libc::SKF_NET_OFF.cast_unsigned();
const IPV4_SOURCE: u32 = IP_VERSION + 12;
const IPV6_SOURCE: u32 = IP_VERSION + 8;

/// Returns how many connections wait and how many can, if the system says so.
#[allow(unsafe_code, reason = "neither rustix nor socket2 wraps TCP_INFO")]
pub(crate) fn queue(listener: BorrowedFd<'_>) -> Option<[u32; 2]> {
    // `struct tcp_info` up to `tcpi_unacked` and `tcpi_sacked`, in which a listener reports its queue.
    let mut info = [0_u32; 8];
    let mut bytes = size_of_val(&info) as libc::socklen_t;
    // SAFETY: the kernel writes at most `bytes` bytes to `info`, for which any bits are valid.
    let status = unsafe {
        libc::getsockopt(
            listener.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut bytes,
        )
    };
    let [.., waiting, capacity] = info;
    (status == 0).then_some([waiting, capacity])
}

/// Replaces the filter of a socket, or removes it.
pub(crate) fn filter(socket: BorrowedFd<'_>, rule: Option<Rule>) -> io::Result<()> {
    let socket = SockRef::from(&socket);
    // First, as the old filter counts against the memory for the new one.
    match socket.detach_filter() {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => rule.map_or(Ok(()), |rule| socket.attach_filter(&program(rule))),
    }
}

/// Judges every packet, not only SYNs: with a SYN cookie, an ACK alone opens a connection.
fn program(rule: Rule) -> Vec<SockFilter> {
    let mut program = vec![
        // Loads the first word of the packet's `Source` into X, and the second into A and memory.
        step(BPF_LD | BPF_B | BPF_ABS, IP_VERSION),
        step(BPF_ALU | BPF_RSH, 4),
        skip(BPF_JEQ, 4, [0, 3]),
        step(BPF_LDX | BPF_IMM, IPV4),
        step(BPF_LD | BPF_W | BPF_ABS, IPV4_SOURCE),
        step(BPF_JMP | BPF_JA, 3),
        step(BPF_LD | BPF_W | BPF_ABS, IPV6_SOURCE),
        step(BPF_MISC | BPF_TAX, 0),
        step(BPF_LD | BPF_W | BPF_ABS, IPV6_SOURCE + 4),
        step(BPF_ST, 0),
    ];
    for Prefix { words, masks } in rule.priority {
        program.extend([
            step(BPF_ALU | BPF_AND, masks[1]),
            skip(BPF_JEQ, words[1], [0, 4]),
            step(BPF_MISC | BPF_TXA, 0),
            step(BPF_ALU | BPF_AND, masks[0]),
            skip(BPF_JEQ, words[0], [0, 1]),
            step(BPF_RET, PASS),
            step(BPF_LD | BPF_MEM, 0),
        ]);
    }
    let busiest = rule.busiest.into_iter().map(|source| (source, DROP));
    for (Source([first, second]), verdict) in
        busiest.chain(rule.known.into_iter().map(|source| (source, PASS)))
    {
        program.extend([
            skip(BPF_JEQ, second, [0, 4]),
            step(BPF_MISC | BPF_TXA, 0),
            skip(BPF_JEQ, first, [0, 1]),
            step(BPF_RET, verdict),
            step(BPF_LD | BPF_MEM, 0),
        ]);
    }
    // A hash of address and ports picks the others. Its salt lasts a second: long enough for a handshake, and a retried SYN draws anew.
    static SEED: LazyLock<(RandomState, Instant)> = LazyLock::new(|| (RandomState::new(), Instant::now()));
    let salt = SEED.0.hash_one(SEED.1.elapsed().as_secs()) as u32 | 1;
    program.extend([
        step(BPF_ALU | BPF_MUL, salt),
        step(BPF_MISC | BPF_TAX, 0),
        step(BPF_LD | BPF_W | BPF_ABS, TCP_PORTS),
        step(BPF_ALU | BPF_XOR | BPF_X, 0),
        step(BPF_ALU | BPF_MUL, salt),
        step(BPF_ALU | BPF_RSH, 28),
        skip(BPF_JGE, rule.sixteenths, [0, 1]),
        step(BPF_RET, DROP),
        step(BPF_RET, PASS),
    ]);
    program
}

const fn step(code: u32, operand: u32) -> SockFilter {
    SockFilter::new(code as u16, 0, 0, operand)
}

const fn skip(test: u32, operand: u32, [if_true, if_false]: [u8; 2]) -> SockFilter {
    SockFilter::new((BPF_JMP | test) as u16, if_true, if_false, operand)
}
