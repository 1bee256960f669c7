//! The conditions under which an instance may join a log: development and production never share a log, and
//! `store.fsync = always` needs a Redis that keeps acknowledged writes.
//!
//! A rejected instance writes nothing to the log, and repeats the checks until the operator has removed the cause.

use std::time::Duration;

use tracing::debug;
use types::{LogIndex, Term};

use crate::client::safeguard::DurabilityCheck;
use crate::contract::options::Mode;
use crate::contract::store::{Connect, Head, Store, StoreError};
use crate::format::marks::{Marks, Purpose, Safeguard};
use crate::format::record::Cursor;
use crate::lease::session::{Role, Session, Stop};
use crate::server::redis_server::Server;

/// Time without a heartbeat after which the development instances of a log count as stopped. A running instance writes
/// a heartbeat every second.
const STOPPED_AFTER: Duration = Duration::from_secs(3);

impl Session {
    /// Checks that this instance may use the log in Redis, and raises the log's marks.
    pub(crate) fn admit(&mut self, store: &mut dyn Store, head: &Head) -> Result<(), Stop> {
        self.keep_out_of_production(store, head)?;

        let log = head.identity.log;
        let remembered = self.admission.marks_of(log);
        let known = head.marks.merged(remembered.unwrap_or_default());
        if remembered.is_none() {
            self.check_first_join(store, head)?;
        }

        let marks = known.merged(self.own_marks());
        if marks != head.marks {
            store.mark(log, marks)?;
        }
        self.admission.admitted = Some((log, marks));
        Ok(())
    }

    /// Checks that this instance may create the head of `log`, and returns the marks for that head. `has_history` is
    /// whether the log existed before, so that other partitions may belong to the log.
    pub(super) fn admit_creation(&self, log: u128, has_history: bool) -> Result<Marks, Stop> {
        if let Some(remembered) = self.admission.marks_of(log) {
            return Ok(remembered);
        }

        let is_new_store = !has_history && self.shared.is_first();
        if is_new_store && let Some(reason) = &self.shared.options.creation_ban {
            return Err(Stop::Rejected(reason.clone()));
        }

        self.check_durability(None).map_err(Stop::Rejected)?;
        if has_history {
            self.admit_siblings(log)?;
        }
        Ok(self.own_marks())
    }

    fn check_first_join(&mut self, store: &mut dyn Store, head: &Head) -> Result<(), Stop> {
        let mode = self.shared.options.mode;
        self.check_durability(head.marks.safeguard)
            .map_err(Stop::Rejected)?;

        if mode != Mode::Development && head.marks.purpose == Some(Purpose::Development) {
            self.wait_for_development_instances(store, head)?;
        }

        let is_unchecked = mode == Mode::Durable && head.marks.safeguard.is_none();
        if is_unchecked || head.marks.purpose != Some(mode.purpose()) {
            self.admit_siblings(head.identity.log)?;
        }
        Ok(())
    }

    fn own_marks(&self) -> Marks {
        Marks {
            purpose: Some(self.shared.options.mode.purpose()),
            safeguard: self.admission.found,
        }
    }

    /// Repeats the checks that an owner would otherwise never repeat, and records a new safeguard. Runs after each
    /// inspection of the server.
    pub(super) fn review_admission(&mut self, store: &mut dyn Store) -> Result<(), Stop> {
        let is_owner = matches!(self.role, Role::Owner { .. });
        match self.shared.options.mode {
            Mode::Development if is_owner => match store.look()? {
                Some(head) => self.keep_out_of_production(store, &head),
                None => Ok(()),
            },
            Mode::Durable => Ok(self.find_safeguard(store, is_owner)?),
            Mode::Development | Mode::Production => Ok(()),
        }
    }

    fn find_safeguard(&mut self, store: &mut dyn Store, is_owner: bool) -> Result<(), StoreError> {
        let Some(server) = self.shared.lock().status.server.clone() else {
            return Ok(());
        };

        // A probe blocks until a replica responds, so it is left out once the log has had a replica, and for a replica
        // that the owner's writes do not wait for.
        let check = self.durability_check(&server);
        self.admission.found = if self.admission.safeguard() == Some(Safeguard::Replica) {
            check.reported()
        } else if is_owner && self.writer.quorum.waits_for == 0 {
            check.without_replica()
        } else {
            check.probe(store)?
        };

        if let Some((log, marks)) = self.admission.admitted
            && self.admission.found > marks.safeguard
        {
            let raised = marks.merged(self.own_marks());
            store.mark(log, raised)?;
            self.admission.admitted = Some((log, raised));
        }
        Ok(())
    }

    /// Fails if the server of the admitted log has stopped keeping acknowledged writes.
    pub(super) fn check_still_durable(&self) -> Result<(), Stop> {
        self.check_durability(self.admission.safeguard())
            .map_err(Stop::Blocked)
    }

    fn check_durability(&self, recorded: Option<Safeguard>) -> Result<(), String> {
        if self.shared.options.mode != Mode::Durable {
            return Ok(());
        }

        let state = self.shared.lock();
        let rejection = state.status.server.as_ref().and_then(|server| {
            self.durability_check(server)
                .rejection(self.admission.found, recorded)
        });
        rejection.map_or(Ok(()), Err)
    }

    fn durability_check<'a>(&self, server: &'a Server) -> DurabilityCheck<'a> {
        DurabilityCheck {
            server,
            replicas: self.shared.options.replicas,
        }
    }

    /// Rejects a development instance if the log may hold production's data. An instance that has joined the log
    /// leaves, so that it cannot forward requests to production's instances.
    pub(super) fn keep_out_of_production(&mut self, store: &mut dyn Store, head: &Head) -> Result<(), Stop> {
        if self.shared.options.mode != Mode::Development {
            return Ok(());
        }

        let remembered = self.admission.marks_of(head.identity.log).unwrap_or_default();
        let purpose = head.marks.merged(remembered).purpose;
        let is_allowed = match purpose {
            Some(purpose) => purpose == Purpose::Development,
            // Other partitions are reached only through the first one, which has passed this check.
            None => is_blank(head) || !self.shared.is_first(),
        };
        if is_allowed {
            return Ok(());
        }

        self.step_down();
        self.admission.admitted = None;
        self.shared.lock().status.holder = None;
        if self.member.take().is_some() && self.shared.is_first() {
            self.shared.options.peers.registered(Vec::new());
            store.register(&[(self.shared.instance, String::new())])?;
        }

        let connect = &*self.shared.options.connect;
        Err(Stop::Rejected(production_message(
            connect,
            &store.server()?,
            purpose,
        )))
    }

    /// Rejects a production instance while development instances use the log, because a test could delete its queues.
    fn wait_for_development_instances(&mut self, store: &mut dyn Store, head: &Head) -> Result<(), Stop> {
        if !self.shared.is_first() {
            return Ok(());
        }

        let now = self.shared.now();
        let lines = store.register(&[])?;
        let since = match self.admission.heartbeats.take() {
            Some((before, since)) if before == lines => since,
            Some(_) | None => now,
        };
        let have_stopped = lines.is_empty() || now >= since + STOPPED_AFTER;
        self.admission.heartbeats = Some((lines, since));

        if have_stopped && head.lease.is_none() {
            return Ok(());
        }
        Err(Stop::Rejected(
            "instances with --dev use the log in Redis, and let any caller delete its queues: stop them, or use another \
             log, as with HOLDFAST_REDIS_PREFIX=production"
                .to_owned(),
        ))
    }

    /// Checks and marks the logs of the other partitions before the first partition's log is marked. A rolling upgrade
    /// then stops at its first instance, whichever shard fails the check.
    ///
    /// A shard that is away is left to the instances that later hold its partitions.
    fn admit_siblings(&self, deployment: u128) -> Result<(), Stop> {
        if !self.shared.is_first() {
            return Ok(());
        }

        for (sibling, connect) in self.shared.options.connect.sibling_connectors()? {
            if sibling.name.is_some_and(|name| name.deployment != deployment) {
                continue;
            }
            match self.admit_sibling(&*connect) {
                Err(Stop::Store(error)) => {
                    debug!(tag = sibling.tag, %error, "cannot check the log of a partition");
                }
                admitted => admitted?,
            }
        }
        Ok(())
    }

    fn admit_sibling(&self, connect: &dyn Connect) -> Result<(), Stop> {
        let mode = self.shared.options.mode;
        let mut store = connect.connect()?;
        let server = store.server()?;
        let Some(head) = store.look()? else {
            return Ok(());
        };

        let mut marks = Marks {
            purpose: Some(mode.purpose()),
            safeguard: None,
        };
        match mode {
            Mode::Development if head.marks.purpose != marks.purpose => {
                let message = production_message(connect, &server, head.marks.purpose);
                return Err(Stop::Rejected(message));
            }
            Mode::Durable => {
                let check = self.durability_check(&server);
                marks.safeguard = check.probe(&mut *store)?;
                if let Some(message) = check.rejection(marks.safeguard, head.marks.safeguard) {
                    return Err(Stop::Rejected(message));
                }
            }
            Mode::Development | Mode::Production => {}
        }

        Ok(store.mark(head.identity.log, marks)?)
    }
}

/// Returns whether a log has never had an owner or an entry.
fn is_blank(head: &Head) -> bool {
    head.fence.term == Term(0) && head.floor == LogIndex(0) && head.end == Cursor::START.end
}

/// Returns the error for a development instance that meets a log that is not marked for development.
fn production_message(connect: &dyn Connect, server: &Server, purpose: Option<Purpose>) -> String {
    const FIX: &str =
        "unset HOLDFAST_REDIS_URL and REDIS_ADDR, or use another log, as with HOLDFAST_REDIS_PREFIX=dev";

    let address = &server.address;
    match purpose {
        Some(_) => format!("the log in Redis at {address} is production's, so --dev does not join it: {FIX}"),
        None => format!(
            "the log in Redis at {address} was written by an earlier version and may be production's, so --dev does not \
             join it: {FIX}. If the log has only test data, run `{} {}`",
            server.redis_cli(),
            connect.development_mark_command()
        ),
    }
}
