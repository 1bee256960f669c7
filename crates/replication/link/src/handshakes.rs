//! The threads that run TLS handshakes for connections accepted on the cluster port.
//!
//! Any client can start a handshake, and a node must compute a key before it can authenticate the client. That work
//! must stay off the cluster's threads, because other nodes start an election when responses are late.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use parking_lot::Mutex;
use rustix::process::nice;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

/// Niceness of the thread for unknown addresses, which lowers the thread's priority when the CPUs are saturated.
const UNKNOWN_CLIENTS_NICE: i32 = 10;
/// Maximum number of remembered addresses from which a TLS handshake has succeeded. A cluster has far fewer nodes.
const PROVEN_MAX: usize = 1_024;

pub(crate) struct Handshakes {
    /// The thread for addresses from which a node has authenticated before, so that nodes do not wait behind unknown
    /// clients.
    nodes: Thread,
    unknown_clients: Thread,
    proven: Mutex<BTreeSet<IpAddr>>,
}

struct Thread(Option<Runtime>);

impl Handshakes {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self {
            nodes: Thread::start(0)?,
            unknown_clients: Thread::start(UNKNOWN_CLIENTS_NICE)?,
            proven: Mutex::default(),
        })
    }

    /// Runs a TLS handshake on the thread for the client's address, and remembers the address on success. Dropping the
    /// future aborts the handshake.
    pub(crate) async fn begin<T: Send + 'static>(
        &self,
        from: &str,
        handshake: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> io::Result<T> {
        // Only a simulated network has no socket addresses. Simulated time does not wait for other threads, so run the
        // handshake inline.
        let Ok(address) = from.parse::<SocketAddr>().map(|address| address.ip()) else {
            return handshake.await;
        };

        let proven = || self.proven.lock();
        let is_proven = proven().contains(&address);
        let thread = if is_proven {
            &self.nodes
        } else {
            &self.unknown_clients
        };
        let session = thread.run(handshake).await?;

        let mut proven = proven();
        if proven.len() < PROVEN_MAX {
            proven.insert(address);
        }
        Ok(session)
    }
}

impl Thread {
    fn start(niceness: i32) -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("handshakes")
            .on_thread_start(move || {
                // This fails only in a sandbox, where the thread then runs at normal priority.
                let _niceness = nice(niceness);
            })
            .build()?;
        Ok(Self(Some(runtime)))
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> io::Result<T> {
        let runtime = self.0.as_ref().expect("it is there until it is dropped");
        let mut one = JoinSet::new();
        one.spawn_on(work, runtime.handle());
        match one.join_next().await {
            Some(Ok(done)) => done,
            Some(Err(error)) => Err(io::Error::other(error)),
            None => unreachable!("one was spawned"),
        }
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        // Dropping a runtime blocks until its thread exits, which is not allowed in an async context.
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}
