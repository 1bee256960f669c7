//! An in-memory network with an optional interceptor that can change or drop traffic.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use link::{BoxFuture, BoxStream, Listener, Network, Stream};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, duplex, split};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, watch};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// Buffer size of each direction of a connection.
pub(crate) const PIPE_BYTES: usize = 64 << 10;

/// Starts a runtime for the nodes of a test.
pub(crate) fn runtime() -> Runtime {
    Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap()
}

/// The side that sent a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum From {
    Dialler,
    Acceptor,
}

/// One handshake message or one frame, as seen by the interceptor.
#[derive(Debug, Clone)]
pub(crate) struct Packet {
    pub(crate) from: From,
    pub(crate) is_handshake: bool,
    /// Position among the sender's handshake messages, or among the sender's frames.
    pub(crate) index: usize,
    pub(crate) bytes: Vec<u8>,
}

/// The interceptor's decision about a packet.
#[derive(Debug)]
pub(crate) enum PacketFate {
    Pass(Vec<u8>),
    PassAndCut(Vec<u8>),
    /// Silently drops this packet and all later packets in the same direction.
    Swallow,
}

type Interceptor = Arc<dyn Fn(Packet) -> PacketFate + Send + Sync>;

pub(crate) struct Memory {
    listeners: Mutex<BTreeMap<String, mpsc::UnboundedSender<(BoxStream, String)>>>,
    middle: Mutex<Option<Interceptor>>,
    /// The interceptor's TLS configuration, with certificates that both ends trust.
    certificates: Mutex<Option<(TlsAcceptor, TlsConnector)>>,
    dials: watch::Sender<usize>,
    names: AtomicUsize,
}

impl fmt::Debug for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Memory")
    }
}

impl Memory {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            listeners: Mutex::default(),
            middle: Mutex::default(),
            certificates: Mutex::default(),
            dials: watch::Sender::new(0),
            names: AtomicUsize::new(0),
        })
    }

    /// Installs an interceptor on every connection dialled from now on.
    pub(crate) fn set_middle(&self, middle: impl Fn(Packet) -> PacketFate + Send + Sync + 'static) {
        *self.middle.lock().unwrap() = Some(Arc::new(middle));
    }

    /// Lets the interceptor terminate TLS and inspect the plaintext.
    pub(crate) fn set_certificates(&self, acceptor: TlsAcceptor, connector: TlsConnector) {
        *self.certificates.lock().unwrap() = Some((acceptor, connector));
    }

    pub(crate) fn clear_middle(&self) {
        *self.middle.lock().unwrap() = None;
    }

    pub(crate) fn dials(&self) -> watch::Receiver<usize> {
        self.dials.subscribe()
    }

    pub(crate) fn connect(&self, address: &str) -> io::Result<DuplexStream> {
        self.dials.send_modify(|dials| *dials += 1);
        let listeners = self.listeners.lock().unwrap();
        let listener = listeners.get(address).ok_or(io::ErrorKind::ConnectionRefused)?;

        let (here, there) = duplex(PIPE_BYTES);
        let there = match self.middle.lock().unwrap().clone() {
            None => there,
            Some(middle) => {
                let (there_too, acceptor) = duplex(PIPE_BYTES);
                let certificates = self.certificates.lock().unwrap().clone();
                let host = address
                    .rsplit_once(':')
                    .map_or(address, |(host, _)| host)
                    .to_owned();
                tokio::spawn(stand_between(there, there_too, middle, certificates, host));
                acceptor
            }
        };

        let name = format!("dialler {}", self.names.fetch_add(1, Ordering::Relaxed));
        listener
            .send((Box::new(there), name))
            .map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(here)
    }
}

impl Network for Memory {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async move { Ok(Box::new(self.connect(address)?) as BoxStream) })
    }

    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.listeners.lock().unwrap().insert(address.to_owned(), sender);
        let address = address.to_owned();
        Box::pin(async move { Ok(Box::new(Queue { receiver, address }) as Box<dyn Listener>) })
    }
}

struct Queue {
    receiver: mpsc::UnboundedReceiver<(BoxStream, String)>,
    address: String,
}

impl Listener for Queue {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, String)>> {
        Box::pin(async {
            self.receiver
                .recv()
                .await
                .ok_or_else(|| io::ErrorKind::BrokenPipe.into())
        })
    }

    fn local_address(&self) -> String {
        self.address.clone()
    }
}

/// Reads one handshake message or frame. Returns whether the bytes are a handshake message, and the bytes.
pub(crate) async fn read_message(stream: &mut (impl AsyncReadExt + Unpin)) -> io::Result<(bool, Vec<u8>)> {
    let mut bytes = vec![0; 4];
    stream.read_exact(&mut bytes).await?;
    let is_handshake = bytes == b"HFLK";

    let rest = if is_handshake {
        bytes.resize(7, 0);
        stream.read_exact(&mut bytes[4..]).await?;
        usize::from(u16::from_le_bytes([bytes[5], bytes[6]]))
    } else {
        u32::from_le_bytes(bytes[..4].try_into().unwrap()) as usize
    };

    let header = bytes.len();
    bytes.resize(header + rest, 0);
    stream.read_exact(&mut bytes[header..]).await?;
    Ok((is_handshake, bytes))
}

async fn stand_between(
    dialler: DuplexStream,
    acceptor: DuplexStream,
    middle: Interceptor,
    certificates: Option<(TlsAcceptor, TlsConnector)>,
    host: String,
) {
    match certificates {
        None => pass_on(dialler, acceptor, middle).await,
        Some((accepting, dialling)) => {
            let name = ServerName::try_from(host).unwrap();
            let acceptor = dialling.connect(name, acceptor).await.unwrap();
            pass_on(accepting.accept(dialler).await.unwrap(), acceptor, middle).await;
        }
    }
}

async fn pass_on(dialler: impl Stream, acceptor: impl Stream, middle: Interceptor) {
    let (from_dialler, to_dialler) = split(dialler);
    let (from_acceptor, to_acceptor) = split(acceptor);
    tokio::join!(
        pump(From::Dialler, from_dialler, to_acceptor, middle.clone()),
        pump(From::Acceptor, from_acceptor, to_dialler, middle)
    );
}

async fn pump(
    from: From,
    mut read: impl AsyncRead + Unpin,
    mut write: impl AsyncWrite + Unpin,
    middle: Interceptor,
) {
    let mut counts = [0, 0];
    while let Ok((is_handshake, bytes)) = read_message(&mut read).await {
        let count = &mut counts[usize::from(is_handshake)];
        let index = *count;
        *count += 1;
        let passing = Packet {
            from,
            is_handshake,
            index,
            bytes,
        };

        match middle(passing) {
            PacketFate::Pass(bytes) => {
                if write.write_all(&bytes).await.is_err() || write.flush().await.is_err() {
                    return;
                }
            }
            PacketFate::PassAndCut(bytes) => {
                drop(write.write_all(&bytes).await);
                break;
            }
            PacketFate::Swallow => return drop(tokio::io::copy(&mut read, &mut tokio::io::sink()).await),
        }
    }
    drop(write.shutdown().await);
}
