//! Records the client calls of a workflow's handler as steps.

use crate::client::own_calls::{CallFuture, Recorder};
use crate::replay::job::Claimed;
use crate::replay::lease::refused;
use crate::replay::step_state::is_inside_step;
use crate::values::error::Error;

impl Recorder for Claimed {
    fn is_recording(&self) -> bool {
        // A redelivery skips a handler whose transaction has committed, so no call can be repeated from then on.
        self.lease.is_workflow
            && !is_inside_step()
            && !self.run().has_transaction
            && self.check_steps().is_ok()
    }

    fn key_of(&self, step: &str) -> String {
        self.derive_key(step)
    }

    fn record<'a>(&'a self, name: &'a str, call: CallFuture<'a>) -> CallFuture<'a> {
        Box::pin(async move {
            let recorded = self
                .steps()
                .run_once(name, async { call.await.map_err(refused) })
                .await;
            recorded.map_err(|error| Error::from_recorded(&error))
        })
    }
}
