//! The options of `holdfast restore` that apply to a running server.

use clap::{Args, Command};

use crate::connection::access::Target;

#[derive(Debug, Args)]
pub(super) struct Options {
    /// With --account: also restores its access keys and roles if its record was lost, except those that a later backup shows as withdrawn.
    #[arg(long)]
    pub(super) with_keys: bool,
    #[command(flatten)]
    pub(super) target: Target,
    /// Token of an admin, with --account or --resume [default: HOLDFAST_ADMIN_TOKEN, then the context's].
    #[arg(long)]
    pub(super) token: Option<String>,
}

/// Adds the options that [`restore_account`](super::restore_account) reads. Each option conflicts with the arguments in `others`.
pub fn account_arguments(command: Command, others: [&'static str; 3]) -> Command {
    let names = ["with_keys", "endpoint", "control_endpoint", "context", "token"];
    names
        .into_iter()
        .fold(Options::augment_args(command), |command, name| {
            command.mut_arg(name, |argument| argument.global(false).conflicts_with_all(others))
        })
}
