//! The options that select jobs, for lists and bulk actions.

use admin_model::jobs::JobCriteria;
use clap::Args;
use clap::builder::NonEmptyStringValueParser as NonEmpty;

use super::printed::STATES;
use super::summary::WAIT_REASONS;
use crate::connection::operator::OperatorOptions;
use crate::connection::session::{Session, SessionOptions, account_of};
use crate::invocation::failure::{Failure, Kind};

#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(super) struct Filter {
    /// Only jobs in this state.
    #[arg(long, value_parser = STATES)]
    pub(super) state: Option<String>,
    /// Only jobs of this kind.
    #[arg(long, value_parser = NonEmpty::new())]
    pub(super) kind: Option<String>,
    /// Only jobs of this group.
    #[arg(long, value_parser = NonEmpty::new())]
    pub(super) group: Option<String>,
    /// Only jobs that this schedule has submitted; needs the operator token.
    #[arg(long, value_name = "NAME", value_parser = NonEmpty::new())]
    pub(super) schedule: Option<String>,
    /// Only jobs with unread messages in their inbox; needs the operator token.
    #[arg(long)]
    pub(super) unread: bool,
    /// Only jobs whose last error has this code; max_attempts selects all that ran out of attempts.
    #[arg(long, value_parser = NonEmpty::new())]
    pub(super) code: Option<String>,
    /// Only jobs with this payload version.
    #[arg(long, value_name = "N")]
    pub(super) payload_version: Option<u32>,
    /// Only jobs that wait for this; suspended stands for any wait of a workflow. Needs the operator token, except in a list.
    #[arg(long, value_name = "REASON", value_parser = WAIT_REASONS)]
    pub(super) waiting_for: Option<String>,
    /// Only jobs whose ID contains this text; needs the operator token.
    #[arg(long, value_name = "TEXT", value_parser = NonEmpty::new())]
    id_contains: Option<String>,
    /// Only unfinished jobs whose payload contains this text; needs an operator token that can read bodies.
    #[arg(long, value_name = "TEXT", value_parser = NonEmpty::new())]
    input: Option<String>,
}

impl Filter {
    /// Returns whether the filter includes a text search.
    pub(super) const fn has_text(&self) -> bool {
        self.id_contains.is_some() || self.input.is_some()
    }

    /// Returns whether the filter has a criterion that not even a list can apply without the admin API.
    pub(super) const fn needs_operator_to_list(&self) -> bool {
        self.has_text() || self.schedule.is_some() || self.unread
    }

    /// Returns whether only the admin API can apply the filter on the server.
    pub(super) const fn needs_operator(&self) -> bool {
        self.needs_operator_to_list() || self.waiting_for.is_some()
    }

    pub(super) fn criteria(&self, queue: Option<&str>) -> JobCriteria {
        JobCriteria {
            queue: queue.map(str::to_owned),
            state: self.state.clone(),
            kind: self.kind.clone(),
            group: self.group.clone(),
            schedule: self.schedule.clone(),
            unread: self.unread,
            reason: self.code.clone(),
            payload_version: self.payload_version,
            text: self.id_contains.clone(),
            input: self.input.clone(),
            wait: self.waiting_for.clone(),
        }
    }
}

pub(super) fn operator_options(common: &SessionOptions) -> OperatorOptions {
    OperatorOptions {
        target: common.target.clone(),
        token: None,
        json: common.json,
    }
}

/// Returns the account to act on: the owner of `queue`, or else the account from `--tenant` or the access key. `None`
/// means all accounts that the operator token can see.
pub(super) fn account(
    session: &mut Session,
    common: &SessionOptions,
    queue: Option<&str>,
) -> Result<Option<String>, Failure> {
    if let Some(queue) = queue {
        return common.account.owner(queue, &operator_options(common)).map(Some);
    }
    if !uses_key(session) {
        return Ok(common.account.tenant.clone());
    }

    match session.queue_urls("")?.first() {
        Some(url) => Ok(Some(account_of(url).to_owned())),
        None => Err(Failure::new(
            Kind::NotFound,
            "no jobs found",
            "the account of the access key has no queues",
            "choose another account with --tenant",
        )),
    }
}

/// Returns whether the access key determines the account.
pub(super) fn uses_key(session: &Session) -> bool {
    session.access.has_key && session.tenant().is_none()
}
