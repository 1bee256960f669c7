//! Takeover of existing resources by init scripts.
//!
//! LocalStack's init scripts are written for an empty server, but Holdfast keeps its data across restarts. While the
//! scripts run, the first call that creates a name therefore applies its settings to any existing resource with that
//! name. A second call behaves normally, just as it did at the first start.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use parking_lot::Mutex;

/// Maximum number of recorded names, so that a script that never ends cannot grow the set without limit.
const NAMES_MAX: usize = 100_000;

/// Tracker of the queue and topic names that init scripts have created in this run. Holds `None` while no scripts run.
/// Clones share the set.
#[derive(Debug, Clone, Default)]
pub struct Takeover(Arc<Mutex<Option<BTreeSet<String>>>>);

/// Permission for one create call to overwrite the settings of an existing queue or topic. If the call fails, the next
/// call can claim the name.
#[derive(Debug)]
pub struct Claim<'a> {
    takeover: &'a Takeover,
    name: String,
}

impl Takeover {
    /// Starts the takeover period, in which create calls may overwrite existing settings. Does nothing if already
    /// started.
    pub fn begin(&self) {
        self.0.lock().get_or_insert_default();
    }

    /// Ends the takeover period, and forgets the recorded names.
    pub fn end(&self) {
        *self.0.lock() = None;
    }

    /// Returns permission to overwrite the named resource's settings, if init scripts are running, have not created
    /// this name yet, and have created fewer than `NAMES_MAX` names. The name must include the kind of resource, as in
    /// `queue KEY`.
    pub fn claim(&self, name: impl Display) -> Option<Claim<'_>> {
        let guard = self.0.lock();
        let created = guard.as_ref().filter(|created| created.len() < NAMES_MAX)?;
        let name = name.to_string();
        (!created.contains(&name)).then_some(Claim { takeover: self, name })
    }
}

impl Claim<'_> {
    /// Records that the named resource now has the settings from this run of the scripts.
    pub fn complete(self) {
        if let Some(created) = self.takeover.0.lock().as_mut() {
            created.insert(self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_can_be_claimed_while_scripts_run_until_one_claim_is_complete() {
        let takeover = Takeover::default();
        assert!(takeover.claim("queue a").is_none());
        takeover.begin();
        let first = takeover.claim("queue a");
        let concurrent = takeover.claim("queue a");
        assert!(concurrent.is_some());
        first.unwrap().complete();
        takeover.begin();
        assert!(takeover.claim("queue a").is_none());
        let late = takeover.claim("topic a").unwrap();
        takeover.end();
        late.complete();
        assert!(takeover.claim("queue b").is_none());
    }
}
