//! The transport of a connection: TCP, or TLS over TCP.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use certificates::Settings;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, lookup_host};
use tokio_rustls::client::TlsStream;

use crate::endpoint::Endpoint;
use crate::tcp::connect_to_any;
use crate::tls::{self, LazyTls};

/// A stream to a server.
#[derive(Debug)]
pub(crate) enum Stream {
    Plain(TcpStream),
    /// A TLS stream, with the names of the configuration settings to mention in error messages. A server reports a
    /// missing client certificate only after the handshake, so any read or write may return that error.
    Tls(Box<TlsStream<TcpStream>>, Settings),
}

impl Stream {
    /// Connects to the endpoint. If `own` is `None`, uses the TLS settings of the environment.
    pub(crate) async fn open(endpoint: &Endpoint, own: Option<&LazyTls>) -> io::Result<Self> {
        let (host, port) = &endpoint.address;
        let addresses = lookup_host((host.as_str(), *port)).await?.collect();
        let tcp = connect_to_any(addresses).await?;
        Self::over(tcp, endpoint, own).await
    }

    /// Wraps a TCP connection that already leads to the endpoint, and starts TLS if the endpoint is HTTPS.
    pub(crate) async fn over(tcp: TcpStream, endpoint: &Endpoint, own: Option<&LazyTls>) -> io::Result<Self> {
        let host = &endpoint.address.0;
        tcp.set_nodelay(true)?;
        if !endpoint.is_https {
            return Ok(Self::Plain(tcp));
        }
        let (stream, settings) = match own {
            Some(own) => (own.begin(host, tcp).await?, own.settings()),
            None => (tls::begin(host, tcp).await?, tls::SETTINGS),
        };
        Ok(Self::Tls(Box::new(stream), settings))
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_read(context, into),
            Self::Tls(stream, settings) => Pin::new(stream)
                .poll_read(context, into)
                .map_err(|error| tls::explained(error, settings)),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_write(context, bytes),
            Self::Tls(stream, settings) => Pin::new(stream)
                .poll_write(context, bytes)
                .map_err(|error| tls::explained(error, settings)),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_write_vectored(context, slices),
            Self::Tls(stream, settings) => Pin::new(stream)
                .poll_write_vectored(context, slices)
                .map_err(|error| tls::explained(error, settings)),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_flush(context),
            Self::Tls(stream, settings) => Pin::new(stream)
                .poll_flush(context)
                .map_err(|error| tls::explained(error, settings)),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_shutdown(context),
            Self::Tls(tls, _) => Pin::new(tls).poll_shutdown(context),
        }
    }
}
