//! The bulk operation that moves or deletes the messages that match a search.
//!
//! The state machine cannot read bodies, so the node that runs the operation searches the messages itself.

use std::time::{Duration, Instant};

use broker::Broker;
use queue_core::{BulkKind, ChosenMessages, Disposal, DisposalAction, SourceSubscription};
use types::{Sequence, Slot};

use crate::messages::scan::Scan;
use crate::messages::sharing::{OtherOwners, misrouted};
use crate::messages::skips::skip_reason;
use crate::operations::bulk::{BulkActions, BulkPlan, BulkWork, Step, Tally};
use crate::operations::operation::Operation;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{conflict, refused};
use crate::protocol::rule::Rule;
use crate::state::audit_log::AuditLog;

/// Time limit for searching message contents to compute an operation's total. After this time, the remaining messages
/// are assumed to match the text and attribute criteria.
const COUNT_TIME_MAX: Duration = Duration::from_secs(10);

/// The bounds of a search that the operator has confirmed.
#[derive(Clone, Copy)]
pub(crate) struct Confirmed<'a> {
    /// Maximum number of matches.
    pub(crate) matches: u64,
    /// The owners whose messages must not be among the matches.
    pub(crate) others: &'a OtherOwners,
}

struct MatchWork {
    scan: Scan,
    action: DisposalAction,
    /// The matches of the current batch that have not been processed yet.
    pending: Vec<(Sequence, Slot)>,
    /// Number of messages that the operation may still process. Messages change state while it runs, so more messages
    /// can match than were counted.
    allowance: u64,
    tally: Tally,
}

/// Starts an operation on all messages that `scan` finds.
pub(crate) async fn start(
    bulk_actions: &BulkActions,
    broker: &Broker,
    caller: &Caller,
    scan: Scan,
    action: DisposalAction,
    rate: Option<u32>,
    confirmed: Confirmed<'_>,
) -> Result<Operation, AdminAnswer> {
    let (total, has_source) = count(broker, scan.clone(), confirmed).await?;
    if action == DisposalAction::MoveBack && total > 0 && !has_source {
        let cause = "none of the matches has a source queue".to_owned();
        return Err(conflict(
            "no_destination",
            "no messages were moved".to_owned(),
            cause,
            "choose a destination queue",
        )
        .with_rule(&Rule::new("no_source").at("/destination")));
    }

    let (kind, destination) = match &action {
        DisposalAction::Delete => (BulkKind::DeleteMessages, None),
        DisposalAction::MoveBack => (BulkKind::MoveMessages, None),
        DisposalAction::MoveTo(key) => (BulkKind::MoveMessages, Some(key.name.clone())),
    };
    let plan = BulkPlan {
        kind,
        account: scan.key.tenant,
        queue: Some(scan.key.name.clone()),
        destination,
        total,
        rate,
    };

    let pending = Vec::new();
    bulk_actions
        .start_bulk(
            caller,
            plan,
            MatchWork {
                scan,
                action,
                pending,
                allowance: total,
                tally: Tally::default(),
            },
        )
        .await
}

/// Returns the number of matches (at most the confirmed number), and whether any match has a source queue or a subscriber.
///
/// Fails if a match belongs to another owner. Also fails if there are more matches than the operator confirmed, unless
/// the search ran out of time and the count is only an estimate.
async fn count(
    broker: &Broker,
    mut scan: Scan,
    confirmed: Confirmed<'_>,
) -> Result<(u64, bool), AdminAnswer> {
    let expected = confirmed.matches;
    let began = Instant::now();
    let mut total = 0;
    let mut has_source = false;
    let mut is_estimate = false;

    while scan.position().is_some() {
        is_estimate |= began.elapsed() > COUNT_TIME_MAX && scan.search.take().is_some();
        let batch = scan.batch(broker, false).await?;
        if batch.iter().any(|one| confirmed.others.own(&one.message)) {
            return Err(misrouted());
        }

        total += batch.len() as u64;
        if total > expected && !is_estimate {
            let cause = format!("more than the confirmed {expected} match now");
            return Err(conflict(
                "more_matches",
                "no messages were changed".to_owned(),
                cause,
                "count them again",
            ));
        }
        has_source |= batch.iter().any(|one| {
            one.message.dead_letter_source.is_some() || one.message.via != SourceSubscription::DIRECT
        });
    }

    Ok((total.min(expected), has_source))
}

impl BulkWork for MatchWork {
    async fn step(
        &mut self,
        audit: &AuditLog,
        broker: &Broker,
        caller: &Caller,
        max: usize,
    ) -> Result<Step, AdminAnswer> {
        if self.pending.is_empty() {
            if self.scan.position().is_none() {
                let skipped = self.scan.unreadable(broker).await?;
                self.tally.skip("unreadable", skipped);
                return Ok(Step {
                    done: 0,
                    skipped,
                    is_last: true,
                });
            }

            let batch = self.scan.batch(broker, false).await?;
            self.pending
                .extend(batch.iter().map(|one| (one.message.sequence, one.message.slot)));
            self.scan.note_search(audit, caller).await?;
        }

        let count = (self.pending.len().min(max) as u64).min(self.allowance) as usize;
        if count == 0 {
            let skipped = std::mem::take(&mut self.pending).len() as u64;
            self.tally.skip("not_confirmed", skipped);
            return Ok(Step {
                skipped,
                ..Step::default()
            });
        }

        let disposal = Disposal {
            incarnation: self.scan.queue,
            id: broker.new_message_id(),
            action: self.action.clone(),
            chosen: ChosenMessages::Listed(self.pending[..count].into()),
        };
        let results = broker.dispose(self.scan.key.clone(), disposal).await;
        let mut done = 0;
        for result in results.map_err(|error| refused(&error))? {
            match result {
                Ok(()) => done += 1,
                Err(error) => self.tally.skip(skip_reason(&error).code(), 1),
            }
        }

        self.pending.drain(..count);
        self.allowance -= count as u64;
        Ok(Step {
            done,
            skipped: count as u64 - done,
            is_last: false,
        })
    }

    fn tally(&self) -> Tally {
        self.tally.clone()
    }
}
