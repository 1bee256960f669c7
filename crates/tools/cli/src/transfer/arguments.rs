//! The arguments of `move`, `export` and `import`.

use std::path::PathBuf;

use clap::Parser;

use super::admin_queue::Search;
use super::pace::rate;
use crate::connection::session::SessionOptions;

/// The filter options of `export`, which work only through the admin API.
const FILTERS: [&str; 5] = ["text", "attr", "cause", "from", "state"];

#[derive(Debug, Parser)]
pub(super) struct Move {
    /// Source queue.
    pub(super) source: String,
    /// Destination queue [default: with a context for either side, the name of the source].
    #[arg(required_unless_present_any = ["from_context", "to_context"])]
    pub(super) destination: Option<String>,
    /// Saved server and keys of the source. --tenant then applies only to the destination.
    #[arg(long, value_name = "NAME")]
    pub(super) from_context: Option<String>,
    /// Saved server and keys of the destination.
    #[arg(long, value_name = "NAME")]
    pub(super) to_context: Option<String>,
    /// Keeps moving messages as they arrive, until it is stopped.
    #[arg(long)]
    pub(super) follow: bool,
    /// Maximum number of messages [default: all that are there at the start; with --follow, no limit].
    #[arg(long, value_name = "N")]
    pub(super) limit: Option<u64>,
    /// Maximum rate [default: as fast as possible].
    #[arg(long, value_name = "N/s", value_parser = rate)]
    pub(super) rate: Option<u64>,
    /// Skips the confirmation, and also moves jobs that would lose their options.
    #[arg(long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) common: SessionOptions,
}

#[derive(Debug, Parser)]
pub(super) struct Export {
    /// The queue, or holdfast.dropped for the account's dropped messages.
    pub(super) queue: String,
    /// Output file, one message per line; - for standard output.
    #[arg(long, value_name = "FILE", value_parser = crate::backup::local_path)]
    pub(super) to: PathBuf,
    /// Deletes each message once it is safely on disk.
    #[arg(long, conflicts_with_all = FILTERS)]
    pub(super) delete: bool,
    #[command(flatten)]
    pub(super) search: Search,
    /// Only messages that were dead-lettered or dropped from this queue; "" for those without a source queue.
    #[arg(long, value_name = "QUEUE")]
    pub(super) from: Option<String>,
    /// Only messages in this state [default: any].
    #[arg(long, value_parser = ["any", "visible", "delayed", "in-flight"])]
    pub(super) state: Option<String>,
    /// Appends to an existing file, and skips messages that it already has.
    #[arg(long)]
    pub(super) append: bool,
    /// Reads the queue from the backups in this directory or at s3://BUCKET/PREFIX, instead of from a server.
    #[arg(long, value_name = "DIR", conflicts_with = "delete", conflicts_with_all = FILTERS)]
    pub(super) from_backup: Option<PathBuf>,
    /// ID of the backup, as shown by `holdfast backup list` [default: the newest].
    #[arg(long, value_name = "ID", requires = "from_backup", conflicts_with = "delete")]
    pub(super) backup: Option<String>,
    /// Leaves out the messages whose bodies are damaged in the backup, instead of failing.
    #[arg(long, requires = "from_backup", conflicts_with = "delete")]
    pub(super) drop_damaged: bool,
    /// Maximum number of messages [default: all that are there at the start].
    #[arg(long, value_name = "N")]
    pub(super) limit: Option<u64>,
    /// Skips the confirmation of an export that must receive the messages.
    #[arg(long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) common: SessionOptions,
}

#[derive(Debug, Parser)]
pub(super) struct Import {
    /// Input file; - for standard input.
    pub(super) file: PathBuf,
    /// The queue.
    pub(super) queue: String,
    /// Skips the confirmation of an import that ignores or changes fields.
    #[arg(long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) common: SessionOptions,
}
