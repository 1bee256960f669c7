//! Validation of a request's job filter. Lists, counts and bulk actions share this code, so they select the same jobs.

use admin_model::jobs::JobCriteria;
use job_core::{Filter, Selection, State, WaitReason, Word};

use crate::jobs::input_search::InputSearch;
use crate::jobs::lists::{Scope, given, scope_of};
use crate::jobs::wait_filter::WaitFilter;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::invalid;
use crate::protocol::rule::Rule;
use crate::state::resolver::Resolver;

/// A job filter that has been validated and checked against the caller's permissions.
pub(crate) struct Criteria {
    pub(crate) scope: Scope,
    pub(crate) selection: Selection,
    pub(crate) wait: Option<WaitFilter>,
    pub(crate) input: Option<InputSearch>,
}

impl Criteria {
    pub(crate) fn new(
        resolver: &Resolver,
        caller: &Caller,
        tenant: Option<String>,
        asked: JobCriteria,
    ) -> Result<Self, AdminAnswer> {
        const WORD: &str = "it must have 1 to 64 letters, digits, '.', '_' and '-'";
        let word = |text: &str| text.parse::<Word>().ok();
        let states = format!("it must be one of {}", State::ALL.map(State::name).join(", "));
        let state = |text: &str| State::ALL.into_iter().find(|state| state.name() == text);

        let state = read("state", asked.state, state, &states)?;
        let wait = read("wait", asked.wait, WaitFilter::parse, &WaitFilter::rule())?;
        let input = given(asked.input)
            .map(|text| InputSearch::new(caller, &text))
            .transpose()?;

        Ok(Self {
            scope: scope_of(resolver, caller, tenant, asked.queue)?,
            selection: Selection {
                // Narrow by state where possible, because a state can be checked without decoding the row.
                state: state.or(wait.map(WaitFilter::state)),
                filter: Filter {
                    code: read("reason", asked.reason, word, WORD)?,
                    kind: read("kind", asked.kind, word, WORD)?,
                    payload_version: asked.payload_version,
                    group: given(asked.group).map(Into::into),
                },
                text: asked.text.unwrap_or_default(),
                schedule: read("schedule", asked.schedule, word, WORD)?,
                has_unread: asked.unread,
                before: None,
                is_unfinished: input.is_some(),
                is_by_running_time: false,
            },
            wait,
            input,
        })
    }

    /// Rejects the filters `wait=limit` and `wait=paused` for a bulk action.
    ///
    /// The action's `until` timestamp excludes jobs that changed after the operator counted the matches. A job can
    /// start to match these filters without changing, so the action could include uncounted jobs.
    pub(crate) fn require_countable(&self) -> Result<(), AdminAnswer> {
        match self.wait {
            Some(WaitFilter::Reason(
                reason @ (WaitReason::Limit | WaitReason::GroupHeld | WaitReason::Paused),
            )) => Err(invalid(
                format!("a bulk action cannot select by wait={}", reason.name()),
                "other jobs could match between the count and the action",
                "select the queued jobs of the queue instead",
            )
            .with_rule(&Rule::new("bulk_by_wait"))),
            Some(_) | None => Ok(()),
        }
    }
}

pub(crate) fn read_version(value: Option<String>) -> Result<Option<u32>, AdminAnswer> {
    read(
        "payload_version",
        value,
        |text| text.parse().ok(),
        "it must be a whole number",
    )
}

/// Parses an optional parameter. An invalid value is rejected with an error that states `rule`.
pub(crate) fn read<T>(
    name: &str,
    value: Option<String>,
    parse: impl Fn(&str) -> Option<T>,
    rule: &str,
) -> Result<Option<T>, AdminAnswer> {
    let refuse = |text: &str| {
        invalid(
            format!("{name} cannot be {text:?}"),
            rule,
            "correct it, or leave it out",
        )
        .with_rule(&Rule::new("filter_value").with_value(text).with_detail(rule))
    };
    given(value)
        .map(|text| parse(&text).ok_or_else(|| refuse(&text)))
        .transpose()
}
