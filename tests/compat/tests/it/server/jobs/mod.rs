//! Jobs and schedules, through their API and commands.

pub(crate) mod actions;
pub(crate) mod all_schedules;
pub(crate) mod api;
mod busy_workers;
pub(crate) mod keeping;
pub(crate) mod limits;
pub(crate) mod options;
pub(crate) mod plain_output;
mod reports;
pub(crate) mod results;
pub(crate) mod rules;
pub(crate) mod schedules;
pub(crate) mod schemas;
pub(crate) mod search;
mod tenants;
