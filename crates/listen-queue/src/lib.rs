//! Keeps room in the kernel's listen queue for clients that do not flood it.
//!
//! A full queue drops everybody's SYNs, so whoever connects faster than the server accepts keeps the others out. Here a socket filter
//! drops the SYNs of the busiest addresses earlier. They see what they would see of a shorter queue: their system tries again after a
//! second. Open connections are never affected. It works on Linux only.

#[cfg_attr(not(target_os = "linux"), path = "no_kernel.rs")]
mod kernel;
mod rule;
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd};

use tracing::warn;

use crate::rule::{Rule, Source};

/// How many of the latest connections say who floods. A filter is renewed when half of them are new.
const SAMPLE: usize = 2_048;

/// Who may join the queue.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Entry {
    #[default]
    Everybody,
    /// From when the queue is half full.
    AllButBusiest,
    /// From three quarters: the flood has too many addresses to list.
    KnownOnly,
}

/// Guards the queue of one listener.
#[derive(Debug, Default)]
pub struct ListenQueue {
    latest: VecDeque<Source>,
    entry: Entry,
    /// How many connections were accepted since the filter was set.
    filter_age: usize,
    has_warned: bool,
}

impl ListenQueue {
    /// Records an `accept`, with its client if it succeeded, and sets the filter by how full the queue is now.
    ///
    /// `known` returns the addresses that deserve room, grouped by their owner. It is called only in a flood.
    pub fn accepted(
        &mut self,
        listener: &impl AsFd,
        client: Option<IpAddr>,
        known: impl FnOnce() -> Vec<Vec<IpAddr>>,
    ) {
        self.latest.truncate(SAMPLE - 1);
        if let Some(client) = client {
            self.latest.push_front(client.into());
        }
        self.filter_age = self.filter_age.saturating_add(1);
        if let Err(error) = self.adjust(listener.as_fd(), known)
            && !std::mem::replace(&mut self.has_warned, true)
        {
            warn!(%error, "cannot filter a flood of new connections, so it can delay other clients; limit connection rates in a firewall or proxy");
        }
    }

    fn adjust(
        &mut self,
        listener: BorrowedFd<'_>,
        known: impl FnOnce() -> Vec<Vec<IpAddr>>,
    ) -> io::Result<()> {
        let quarters = kernel::quarters_full(listener);
        if quarters.is_none() {
            // Earlier connections say nothing about the next flood.
            self.latest.clear();
        }
        // A filter stays until the queue is below a quarter, or it would be set for every other connection.
        let entry = match quarters.unwrap_or(0) {
            0 => Entry::Everybody,
            1 => self.entry,
            2 => self.entry.max(Entry::AllButBusiest),
            _ => Entry::KnownOnly,
        };
        if entry == self.entry && (entry == Entry::Everybody || self.filter_age < self.latest.len() / 2) {
            return Ok(());
        }
        (self.entry, self.filter_age) = (entry, 0);
        let latest = self.latest.make_contiguous();
        let rule = match entry {
            Entry::Everybody => None,
            Entry::AllButBusiest => Some(Rule::all_but_busiest(latest, known())),
            Entry::KnownOnly => Some(Rule::known_only(latest, known())),
        };
        kernel::filter(listener, rule)
    }
}
