//! An HTTP endpoint for webhooks and `holdfast push`, which accepts one request at a time.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;

use anyhow::{Context, Result};
use serde_json::Value;

use super::site::LIMIT;
use crate::wait_for;

/// A listener on a free port.
pub(super) struct Receiver(TcpListener);

impl Receiver {
    /// Listens on a loopback address.
    pub(super) fn bind(host: &str) -> Result<Self> {
        let listener = TcpListener::bind((host, 0)).with_context(|| format!("cannot listen on {host}"))?;
        listener.set_nonblocking(true)?;
        Ok(Self(listener))
    }

    /// Returns the URL to post to.
    pub(super) fn url(&self) -> Result<String> {
        Ok(format!("http://{}/", self.0.local_addr()?))
    }

    /// Answers the next request with 200, and returns its JSON body.
    pub(super) fn accept(&self) -> Result<Value> {
        wait_for("a request", LIMIT, || self.try_accept())
    }

    fn try_accept(&self) -> Result<Option<Value>> {
        let Ok((stream, _)) = self.0.accept() else {
            return Ok(None);
        };
        // On macOS, a connection inherits the mode of its listener.
        stream.set_nonblocking(false)?;
        stream.set_read_timeout(Some(LIMIT))?;
        let mut stream = BufReader::new(stream);
        // `push` first checks that the port is open, and sends nothing.
        if stream.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut length = 0;
        for line in stream.by_ref().lines() {
            let line = line?.to_lowercase();
            if line.is_empty() {
                break;
            }
            if let Some(value) = line.strip_prefix("content-length:") {
                length = value.trim().parse()?;
            }
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body)?;
        stream
            .get_mut()
            .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")?;
        Ok(Some(serde_json::from_slice(&body)?))
    }
}
