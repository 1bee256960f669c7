//! One node's route into the in-memory network: a DNS resolver, and a relay that adds latency and limits bandwidth.

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use link::{BoxFuture, BoxStream, Listener, Network};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, duplex, split};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::memory::{Memory, PIPE_BYTES};

/// Behaviour of the DNS resolver.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Dns {
    After(Duration),
    Fails,
    Silent,
}

/// A relay with unbounded buffers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Relay {
    pub(crate) round_trip: Duration,
    pub(crate) bytes_per_second: u32,
}

#[derive(Debug)]
pub(crate) struct Route {
    memory: Arc<Memory>,
    dns: Mutex<Dns>,
    /// DNS records. A name without a record resolves to the listener of the same name.
    records: Mutex<BTreeMap<String, Vec<String>>>,
    relay: Option<Relay>,
}

/// An endpoint whose packets are dropped.
pub(crate) const BLACK_HOLE: &str = "black-hole";

impl Route {
    pub(crate) fn new(memory: &Arc<Memory>, relay: Option<Relay>) -> Arc<Self> {
        Arc::new(Self {
            memory: memory.clone(),
            dns: Mutex::new(Dns::After(Duration::ZERO)),
            records: Mutex::default(),
            relay,
        })
    }

    pub(crate) fn set_dns(&self, dns: Dns) {
        *self.dns.lock().unwrap() = dns;
    }

    pub(crate) fn set_record(&self, name: &str, endpoints: &[&str]) {
        let endpoints = endpoints.iter().map(|endpoint| (*endpoint).to_owned());
        let mut records = self.records.lock().unwrap();
        records.insert(name.to_owned(), endpoints.collect());
    }
}

impl Network for Route {
    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        let dns = *self.dns.lock().unwrap();
        Box::pin(async move {
            match dns {
                Dns::After(delay) => sleep_until(Instant::now() + delay).await,
                Dns::Fails => return Err(io::ErrorKind::NotFound.into()),
                Dns::Silent => pending().await,
            }

            let record = self.records.lock().unwrap().get(address).cloned();
            Ok(record.unwrap_or_else(|| vec![address.to_owned()]))
        })
    }

    fn dial<'a>(&'a self, endpoint: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async move {
            if endpoint == BLACK_HOLE {
                return pending().await;
            }
            let Some(relay) = self.relay else {
                return self.memory.dial(endpoint).await;
            };

            sleep_until(Instant::now() + relay.round_trip).await;
            let (from_acceptor, to_acceptor) = split(self.memory.connect(endpoint)?);
            let (here, there) = duplex(PIPE_BYTES);
            let (from_dialler, to_dialler) = split(there);

            tokio::spawn(relay.carry(from_dialler, to_acceptor));
            tokio::spawn(relay.carry(from_acceptor, to_dialler));
            Ok(Box::new(here) as BoxStream)
        })
    }

    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        self.memory.listen(address)
    }
}

impl Relay {
    async fn carry(self, mut read: impl AsyncRead + Unpin, mut write: impl AsyncWrite + Unpin) {
        let (buffer, mut buffered) = mpsc::unbounded_channel();

        let take = async move {
            let mut bytes = vec![0; 16 << 10];
            let mut free_at = Instant::now();
            while let Ok(length @ 1..) = read.read(&mut bytes).await {
                let takes = Duration::from_secs(length as u64) / self.bytes_per_second;
                free_at = free_at.max(Instant::now()) + takes;
                drop(buffer.send((free_at + self.round_trip / 2, bytes[..length].to_vec())));
            }
        };

        let give = async move {
            while let Some((due, bytes)) = buffered.recv().await {
                sleep_until(due).await;
                write.write_all(&bytes).await?;
            }
            write.shutdown().await
        };

        drop(tokio::join!(take, give));
    }
}
