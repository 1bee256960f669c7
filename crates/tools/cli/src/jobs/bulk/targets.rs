//! The arguments that select the jobs of an action.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use crate::jobs::filter::Filter;
use crate::transfer::rate;

#[derive(Debug, Args)]
pub(in crate::jobs) struct Targets {
    /// Jobs of one queue, such as exports/export-42, or the queue that a filter applies to [default: all queues].
    #[arg(value_name = "QUEUE[/ID]", value_parser = NonEmptyStringValueParser::new())]
    pub(in crate::jobs) names: Vec<String>,
    /// Selects all jobs whose state allows the action.
    #[arg(long)]
    pub(in crate::jobs) all: bool,
    #[command(flatten)]
    pub(in crate::jobs) filter: Filter,
    /// Maximum jobs per second; needs the operator token, except for the replay of one queue [default: no limit].
    #[arg(long, value_name = "N/s", value_parser = rate)]
    pub(in crate::jobs) rate: Option<u64>,
    /// Prints the ID of the operation instead of waiting for it; needs the operator token.
    #[arg(long)]
    pub(super) detach: bool,
    /// Skips the confirmation.
    #[arg(long)]
    pub(in crate::jobs) yes: bool,
}
