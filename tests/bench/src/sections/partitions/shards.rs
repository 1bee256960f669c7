//! A Redis Cluster whose shards each take a fixed number of bytes a second.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use harness::RedisCluster;
use xtask::clients;

use super::deployment::until;
use crate::peers::redis::{EVERY_SECOND, persistence};

/// The first two restore the defaults of Redis, which the harness changes for tests of failovers.
const SETTINGS: &str =
    "--cluster-node-timeout 15000 --cluster-require-full-coverage yes --cluster-announce-ip 127.0.0.1";
/// What passes at once, so that a short command does not wait behind the whole of a long one.
const PIECE_BYTES: usize = 16 << 10;

/// Primaries without replicas, each behind a relay.
pub(super) struct Shards {
    _cluster: RedisCluster,
    pub(super) url: String,
}

impl Shards {
    pub(super) fn start(count: usize, bytes_per_second: u32) -> Result<Self> {
        let arguments = Vec::from_iter(SETTINGS.split(' ').chain(persistence(EVERY_SECOND)));
        let cluster = RedisCluster::start_program(&clients::redis()?, count, &arguments)?;
        let mut addresses = Vec::new();
        for node in &cluster.nodes {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            let relay = listener.local_addr()?;
            start_relay(listener, node.port(), bytes_per_second);
            // Redirections name the announced port, so they lead to the relay too.
            node.run(&format!("CONFIG SET cluster-announce-port {}", relay.port()))?;
            addresses.push(relay.to_string());
        }
        for node in &cluster.nodes {
            until(|| {
                let known = node.command(&["CLUSTER", "NODES"])?.to_string();
                let is_known = |relay: &String| known.contains(&format!("{relay}@"));
                ensure!(
                    addresses.iter().all(is_known),
                    "a relay is not announced: {known}"
                );
                Ok(())
            })?;
        }
        Ok(Self {
            _cluster: cluster,
            url: format!("redis://{}", addresses.join(",")),
        })
    }
}

/// One direction of a shard's network, shared by all its connections.
struct Wire {
    bytes_per_second: u32,
    busy_until: Mutex<Instant>,
}

impl Wire {
    /// Passes bytes on until either end closes.
    fn carry(&self, mut source: &TcpStream, mut sink: &TcpStream) {
        let mut piece = vec![0; PIECE_BYTES];
        while let Ok(length @ 1..) = source.read(&mut piece) {
            let takes = Duration::from_secs_f64(length as f64 / f64::from(self.bytes_per_second));
            let begins = {
                let mut busy_until = self.busy_until.lock().expect("nobody panics with it");
                let begins = Instant::now().max(*busy_until);
                *busy_until = begins + takes;
                begins
            };
            thread::sleep(begins.saturating_duration_since(Instant::now()));
            if sink.write_all(&piece[..length]).is_err() {
                break;
            }
        }
        // This ends the other direction. It may be closed already.
        let _ = sink.shutdown(Shutdown::Both);
    }
}

fn start_relay(listener: TcpListener, port: u16, bytes_per_second: u32) {
    let wires = Arc::new([(); 2].map(|()| Wire {
        bytes_per_second,
        busy_until: Mutex::new(Instant::now()),
    }));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let wires = Arc::clone(&wires);
            thread::spawn(move || relay(&client, port, &wires));
        }
    });
}

fn relay(client: &TcpStream, port: u16, [inward, outward]: &[Wire; 2]) -> io::Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    thread::scope(|scope| {
        scope.spawn(|| inward.carry(client, &server));
        outward.carry(&server, client);
    });
    Ok(())
}
