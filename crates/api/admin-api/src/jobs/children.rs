//! Finds the queues of the child jobs that are cancelled together with their parents.

use std::collections::{BTreeMap, BTreeSet};

use job_core::{Family, Home, Selection};
use types::QueueKey;

use crate::jobs::lists::Jobs;

/// The unfinished children of one job.
#[derive(Default)]
struct OpenChildren {
    homes: BTreeSet<Home>,
    /// Family ids of the children that have children of their own. A family id links a parent job to its children.
    families: Vec<Family>,
}

impl Jobs {
    /// Returns the queues that hold unfinished descendants of some parent jobs. `families` holds the ids that link
    /// those parents to their children. Reads each row at most once.
    pub(crate) fn child_queues(&self, mut families: Vec<Family>) -> BTreeSet<&QueueKey> {
        let mut queues = BTreeSet::new();
        if families.is_empty() {
            return queues;
        }

        let mut open = BTreeMap::<Family, OpenChildren>::new();
        let all = Selection::default();
        for (_, row) in self.snapshot.picks(&all, |home| self.queues.contains_key(&home)) {
            if let Some((family, _)) = row.job.part()
                && row.job.state.is_open()
            {
                let children = open.entry(*family).or_default();
                children.homes.insert(row.home);
                children.families.extend(row.job.family());
            }
        }

        while let Some(family) = families.pop() {
            if let Some(children) = open.remove(&family) {
                queues.extend(children.homes.iter().map(|home| &self.queues[home]));
                families.extend(children.families);
            }
        }

        queues
    }
}
