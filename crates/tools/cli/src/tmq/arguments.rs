//! The subcommands of `tmq`, with TinyMQ's flags and argument order.

use clap::{ArgAction, Args, Parser, Subcommand};

/// TinyMQ's commands for a Holdfast server
#[derive(Debug, Parser)]
#[command(
    name = "tmq",
    version,
    after_help = "TINYMQ_URL is the server's data port [default: http://127.0.0.1:4100], and TINYMQ_API_KEY its auth.api_key. \
    The variables, contexts and exit codes of `holdfast` apply too."
)]
pub(super) enum Verb {
    #[command(flatten)]
    Call(Call),
    /// Prints a topic's messages without consuming them
    Tail { topic: String },
    /// Shows the cluster, or drains a node
    #[command(subcommand)]
    Cluster(Cluster),
    /// Runs `holdfast top`
    Top(HoldfastOptions),
    /// Runs `holdfast doctor`
    Doctor(HoldfastOptions),
    /// Measures sends with `holdfast bench`
    Bench {
        /// Ignored: the measurement uses a queue of its own
        queue: Option<String>,
        /// Number of messages
        #[arg(long, default_value = "10000")]
        total: String,
        /// Number of connections
        #[arg(long, default_value = "16")]
        concurrency: String,
    },
    /// Backs up the running server with `holdfast backup create`, unencrypted unless HOLDFAST_BACKUP_KEY is set
    Backup {
        /// Directory for backups
        #[arg(long, default_value = "backups")]
        to: String,
    },
    /// Restores the newest backup with `holdfast restore`
    Restore {
        /// Directory with the backups
        #[arg(long, default_value = "backups")]
        file: String,
        /// Data directory to create
        #[arg(long, default_value = "data")]
        data_dir: String,
    },
    /// Not available: use your own shell
    Shell,
}

/// The subcommands that send one REST request and print the response.
#[derive(Debug, Subcommand)]
pub(super) enum Call {
    /// Lists the queues
    #[command(visible_alias = "list")]
    Status,
    /// Creates a topic with its default queue
    Create {
        topic: String,
        /// Only `reject`
        #[arg(long)]
        policy: Option<String>,
        /// How long the default queue keeps messages, such as 24h
        #[arg(long)]
        retention: Option<String>,
    },
    /// Publishes a message, and creates the topic if it is missing
    #[command(alias = "publish")]
    Pub(Publish),
    /// Consumes messages
    #[command(alias = "consume")]
    Sub(Consume),
    /// Shows messages without consuming them
    Peek {
        queue: String,
        /// Maximum number of messages, up to 100
        #[arg(long, default_value = "10")]
        limit: String,
    },
    /// Deletes a topic with its default queue, or a queue
    #[command(alias = "delete")]
    Rm { queue: String },
    /// Deletes all messages of a queue
    Purge { queue: String },
    /// Manages the webhooks of a topic
    #[command(subcommand)]
    Webhook(Webhook),
    /// Manages the consumer groups of a topic
    #[command(subcommand)]
    Group(Group),
    /// Manages dead letters
    #[command(subcommand)]
    Dlq(Dlq),
}

#[derive(Debug, Args)]
pub(super) struct Publish {
    pub(super) topic: String,
    pub(super) payload: String,
    /// Time before it can be consumed, up to 15m
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(super) delay: String,
    // The server rejects the next three options, with an error that names the alternative.
    #[arg(long, default_value = "", hide = true)]
    pub(super) priority: String,
    #[arg(long, default_value = "", hide = true)]
    pub(super) ttl: String,
    #[arg(long, hide = true)]
    pub(super) broadcast: bool,
}

#[derive(Debug, Args)]
pub(super) struct Consume {
    pub(super) topic: String,
    /// Consumer group; created if it is missing
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(super) group: String,
    /// How long to wait for a message, up to 20s
    #[arg(long, default_value = "0s")]
    pub(super) timeout: String,
    /// Maximum number of messages, up to 100
    #[arg(long, default_value = "1")]
    pub(super) limit: String,
    /// Whether the messages are deleted
    #[arg(long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_value = "true", default_missing_value = "true")]
    pub(super) auto_ack: bool,
}

#[derive(Debug, Subcommand)]
pub(super) enum Webhook {
    /// Posts each message to a URL
    Add { topic: String, url: String },
    /// Lists the URLs
    List { topic: String },
}

#[derive(Debug, Subcommand)]
pub(super) enum Group {
    /// Creates a group, and the topic if it is missing
    Create { topic: String, group: String },
    /// Lists the groups
    List { topic: String },
}

#[derive(Debug, Subcommand)]
pub(super) enum Dlq {
    /// Moves the dead letters of a queue back into it
    Redrive { queue: String },
}

#[derive(Debug, Subcommand)]
pub(super) enum Cluster {
    /// Shows all nodes
    #[command(visible_alias = "peers")]
    Status,
    /// Drains the node at this URL until it is restarted
    Drain { url: String },
}

#[derive(Debug, Args)]
pub(super) struct HoldfastOptions {
    /// Options of that command
    #[arg(allow_hyphen_values = true)]
    pub(super) options: Vec<String>,
}
