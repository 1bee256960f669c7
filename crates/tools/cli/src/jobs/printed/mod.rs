//! Formats jobs, timelines and quarantine groups as human-readable text.

mod details;
mod events;
mod lists;
mod outcomes;
mod output;
mod quarantines;
mod values;

pub(super) use details::job;
pub(super) use events::timeline;
pub(super) use lists::{JobRow, list, list_all};
pub(super) use outcomes::{
    cancelled, due_undos, ended, holds_key, replaced, skip_reasons, state, submitted, unwanted,
    with_skipped_undos,
};
pub(super) use output::{Output, tenant_option};
pub(super) use quarantines::{GroupRow, quarantine, quarantine_all, replay};
pub(super) use values::{STATES, ago, backoff, cell, labelled, labelled_once, time, user_json};
