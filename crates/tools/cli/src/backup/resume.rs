//! `holdfast restore --resume`: resumes the webhooks and schedules that restores have paused.

use std::process::ExitCode;

use admin_model::backups::{ResumeRestore, ResumeScope, ResumedRestore};
use admin_model::route::Nothing;
use clap::{ArgMatches, FromArgMatches};
use serde_json::json;
use types::TenantId;

use super::restore_options::Options;
use crate::connection::operator::{Operator, with_schema};
use crate::connection::request::Answer;
use crate::display::output::{counted, print};
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};

/// Returns the command that resumes a restored account, or all accounts.
pub fn resume_command(account: Option<TenantId>) -> String {
    match account {
        Some(account) => format!("holdfast restore --resume --account {account}"),
        None => "holdfast restore --resume".to_owned(),
    }
}

/// Resumes an account or all accounts, prints the result, and returns the exit code.
pub fn resume_restore(matches: &ArgMatches, account: Option<&str>, as_json: bool) -> ExitCode {
    let options = Options::from_arg_matches(matches).expect("the matches are those of this command");
    let resumed = match resume(options, account) {
        Ok(resumed) => resumed,
        Err(failure) => return failure.report(as_json),
    };

    let missing: Vec<_> = resumed.missing_partitions.iter().map(u32::to_string).collect();
    let code = if as_json {
        print(with_schema("restore.resume", resumed.document))
    } else {
        print(format_args!(
            "resumed {}, {} and {}\n",
            counted(resumed.webhooks, "webhook"),
            counted(resumed.confirmations, "confirmation request"),
            counted(resumed.schedules, "schedule"),
        ))
    };

    if missing.is_empty() {
        return code;
    }
    let cause = format!("these partitions did not respond: {}", missing.join(", "));
    Failure::new(
        Kind::Partial,
        "some accounts may still be paused",
        cause,
        "run this again",
    )
    .report(as_json)
}

fn resume(options: Options, account: Option<&str>) -> Result<Answer<ResumedRestore>, Failure> {
    let server = Operator::find(&options.target, options.token)?;

    dry_run::stop_before(|| {
        let url = server.control.to_string();
        let whose = account.map_or_else(String::new, |account| format!(" of account {account}"));
        let change = json!({ "action": "restore.resume", "account": account, "server": url });
        (
            format!("resume the restored webhooks and schedules{whose} at {url}"),
            change,
        )
    })?;

    let scope = ResumeScope {
        tenant: account.map(str::to_owned),
    };
    server.exchange::<ResumeRestore>(&Nothing {}, &Nothing {}, &scope)
}
