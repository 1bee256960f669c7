//! One keep-alive connection.

use std::fmt;
use std::future::{Future, poll_fn};
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::time::timeout;

use crate::endpoint::Endpoint;
use crate::error::CallError;
use crate::stream::Stream;

/// What a port with certificates answers to plain HTTP.
const SPEAKS_HTTPS: &[u8] = b"This port speaks HTTPS";
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

type Driver = http1::Connection<TokioIo<Stream>, Full<Bytes>>;

/// A connection with at most one request on its way.
#[derive(Debug)]
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    /// Polled together with the request instead of in a task of its own, which saves two wake-ups a call.
    /// None once it has ended.
    driver: Option<Pin<Box<Driver>>>,
}

impl Connection {
    pub async fn open(endpoint: &Endpoint) -> io::Result<Self> {
        let stream = Stream::open(endpoint).await?;
        let (sender, driver) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        Ok(Self {
            sender,
            driver: Some(Box::pin(driver)),
        })
    }

    /// Opens a connection for a call, within a time limit.
    pub(crate) async fn connect(endpoint: &Endpoint) -> Result<Self, CallError> {
        let unreachable = |reason: &dyn fmt::Display, is_port_closed| CallError::NoAnswer {
            code: "connect",
            reason: format!("cannot connect: {reason}"),
            is_port_closed,
        };
        match timeout(CONNECT_LIMIT, Self::open(endpoint)).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => Err(unreachable(&error, error.kind() == ErrorKind::ConnectionRefused)),
            Err(elapsed) => Err(unreachable(&elapsed, false)),
        }
    }

    /// Returns the connection if a further request can be sent, as far as is known: nothing is read while no request
    /// is on its way, so this looks for an end that came in between.
    pub async fn if_open(mut self) -> Option<Self> {
        let driver = self.driver.as_mut()?;
        let has_ended = poll_fn(|context| Poll::Ready(driver.as_mut().poll(context).is_ready())).await;
        (!has_ended).then_some(self)
    }

    /// Does [`Connection::exchange_whole`], and returns what most callers need of the answer.
    pub async fn exchange(&mut self, request: Request<Full<Bytes>>) -> io::Result<(StatusCode, Bytes)> {
        let response = self.exchange_whole(request).await?;
        Ok((response.status(), response.into_body()))
    }

    /// Sends a request and returns the whole answer. Dropped before its end, the connection must not be used again.
    pub async fn exchange_whole(&mut self, request: Request<Full<Bytes>>) -> io::Result<Response<Bytes>> {
        let response = self.send(request).await.map_err(io::Error::other)?;
        if response.status() == StatusCode::BAD_REQUEST && response.body().starts_with(SPEAKS_HTTPS) {
            return Err(io::Error::other(
                "this port speaks HTTPS; begin the URL with https://",
            ));
        }
        Ok(response)
    }

    async fn send(&mut self, request: Request<Full<Bytes>>) -> hyper::Result<Response<Bytes>> {
        let sender = &mut self.sender;
        let exchange = async {
            sender.ready().await?;
            let (head, body) = sender.send_request(request).await?.into_parts();
            Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
        };
        let mut exchange = std::pin::pin!(exchange);
        if let Some(driver) = &mut self.driver {
            tokio::select! {
                biased;
                answer = &mut exchange => return answer,
                // What went wrong, if something did, is also the answer's error.
                _ = driver => {}
            }
        }
        // Only when it is dropped does the request learn that nobody is there to send it.
        self.driver = None;
        exchange.await
    }
}
