//! Fills one queue, so that what stands in it can be weighed or worked on.

use std::thread;

use anyhow::{Result, ensure};
use harness::Server;

use crate::client::Client;

const SENDERS: u32 = 8;
const BATCH: u32 = 10;

/// Makes a queue, sends `messages` messages of `body_bytes` bytes to it, and returns its URL.
pub(crate) fn fill(server: &Server, name: &str, messages: u32, body_bytes: usize) -> Result<String> {
    let queue = Client::connect(server)?.create_queue(name)?;
    add(server, &queue, messages, body_bytes)?;
    Ok(queue)
}

/// Sends `messages` messages, a multiple of ten, to a queue.
pub(crate) fn add(server: &Server, queue: &str, messages: u32, body_bytes: usize) -> Result<()> {
    ensure!(
        messages.is_multiple_of(BATCH),
        "{messages} messages are no whole batches"
    );
    thread::scope(|scope| {
        let share = |sender: u32| (sender..messages / BATCH).step_by(SENDERS as usize);
        let senders: Vec<_> = (0..SENDERS)
            .map(|sender| scope.spawn(move || send(server, queue, share(sender), body_bytes)))
            .collect();
        for sender in senders {
            sender.join().expect("a sender does not panic")?;
        }
        Ok(())
    })
}

fn send(server: &Server, queue: &str, batches: impl Iterator<Item = u32>, body_bytes: usize) -> Result<()> {
    let mut client = Client::connect(server)?;
    for batch in batches {
        let bodies: Vec<String> = (0..BATCH)
            .map(|entry| body(&format!("{batch}-{entry}-"), body_bytes))
            .collect();
        client.send_batch(queue, bodies.iter().map(String::as_str))?;
    }
    Ok(())
}

/// Returns a body of `bytes` bytes that begins with `start`.
pub(crate) fn body(start: &str, bytes: usize) -> String {
    let mut body = String::with_capacity(bytes);
    body.push_str(start);
    body.extend(std::iter::repeat_n('x', bytes.saturating_sub(start.len())));
    body
}
