//! What a run is, and what the client of every protocol does.

use crate::arrivals::Arrivals;
use crate::wire::Wire;

pub(crate) struct Plan {
    pub(crate) queue: String,
    pub(crate) body: String,
    /// The body as a string of JSON, without its opening quote.
    pub(crate) escaped_body: String,
    pub(crate) batch: usize,
    pub(crate) has_consumers: bool,
    pub(crate) key: String,
    pub(crate) groups: usize,
    pub(crate) replicas: usize,
    /// How many connections wait for numbered messages.
    pub(crate) consumers: usize,
    /// Only where consumers wait for numbered messages.
    pub(crate) arrivals: Option<Arrivals>,
}

impl Plan {
    /// Compares a body that was received with what was sent.
    pub(crate) fn receive(&self, body: &[u8]) {
        match &self.arrivals {
            Some(arrivals) => arrivals.note(body, &self.body),
            None => assert!(body == self.body.as_bytes(), "another body"),
        }
    }
}

pub(crate) trait Client: Sized {
    async fn connect(address: &str, id: usize, plan: &Plan) -> Self;
    fn wire(&mut self) -> &mut Wire;
    async fn create(&mut self, plan: &Plan);
    /// Before a phase, not timed.
    async fn begin(&mut self, _plan: &Plan) {}
    /// Makes this connection a consumer. After `begin`, not timed.
    async fn subscribe(&mut self, _plan: &Plan) {}
    /// Sets the body of the following sends. After `begin`, it must have no quotes.
    fn set_body(&mut self, body: &str, plan: &Plan);
    /// Sends a batch, and returns when all of it is confirmed.
    async fn send(&mut self, plan: &Plan);
    /// Receives up to `most` messages, compares their bodies and acknowledges them. Returns how many.
    async fn consume(&mut self, most: usize, plan: &Plan) -> usize;
    /// Makes every waiting consumer look at the queue, where a send wakes only one that may have gone.
    async fn wake_consumers(&mut self, _plan: &Plan) {}
    /// At the end of a phase.
    async fn end(&mut self) {}
    /// How many messages the broker says that the queue holds.
    async fn depth(&mut self, plan: &Plan) -> usize;
    async fn remove(&mut self, plan: &Plan);
}
