//! `holdfast definitions`: exports, compares and imports accounts, roles, queues and topics.

use std::process::ExitCode;

use admin_model::definitions::{Difference, Differences};
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};

use crate::connection::operator::{OperatorOptions, with_schema};
use crate::connection::request::{Answer, decode_rows};
use crate::definitions::import::{check_refusals, import};
use crate::definitions::portable::{Destination, ExportOptions, export};
use crate::definitions::source::Source;
use crate::display::output::complain;
use crate::display::terminal::escape;
use crate::invocation::failure::{Failure, finish};

const AFTER_HELP: &str = "\
Exit codes: 0 done, or no differences; 1 `diff` found differences; 2 invalid argument; 3 `export` left something out; 4 not found;
5 not possible in the current state or not confirmed; 6 token not accepted; 7 the server is unavailable or throttling.";

#[derive(Debug, Subcommand)]
enum DefinitionsVerb {
    /// Prints accounts, limits, roles, queues and topics with their settings; no messages, no keys. Also reads AWS and other servers of SQS.
    #[command(after_help = "Examples:\n  holdfast definitions export > definitions.json")]
    Export(ExportOptions),
    /// Creates what is missing and changes what differs. Deletes no queue, and asks before it deletes messages or ends sessions.
    #[command(after_help = "\
Examples:
  holdfast definitions import definitions.json --dry-run
  holdfast definitions import definitions.json")]
    Import {
        /// File written by `export`; `-` reads standard input.
        file: String,
        #[command(flatten)]
        into: Destination,
        /// Only shows the differences, and refuses what the import would. Quotas are not checked.
        #[arg(long)]
        dry_run: bool,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Shows what an import of a file would change. Queues and settings that only the server has are not shown.
    Diff {
        /// File written by `export`; `-` reads standard input.
        file: String,
        #[command(flatten)]
        into: Destination,
    },
}

#[derive(Debug, Parser)]
struct Definitions {
    #[command(subcommand)]
    verb: DefinitionsVerb,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the definition of the `definitions` command.
pub fn command() -> Command {
    Definitions::augment_args(Command::new("definitions"))
        .about("Exports, compares and imports accounts, roles, queues and topics")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command, and returns its exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let Definitions { verb, access } =
        Definitions::from_arg_matches(matches).expect("the matches are those of this command");
    let (file, into, is_dry, is_diff, yes) = match verb {
        DefinitionsVerb::Export(options) => return finish(export(&options, &access), access.json),
        DefinitionsVerb::Import {
            file,
            into,
            dry_run,
            yes,
        } => (file, into, dry_run, false, yes),
        DefinitionsVerb::Diff { file, into } => (file, into, true, true, false),
    };

    let mut differs = false;
    let code = access.run(|operator| {
        let (source, document) = Source::read(&file)?;
        let shown = into
            .relocate(document, operator, &access)
            .and_then(|wanted| import(operator, wanted, is_dry, yes))
            .and_then(|answer| comparison(answer, is_dry && !is_diff, access.json))
            .map_err(|failure| source.locate(failure))?;
        differs = shown.differs;
        Ok(shown.text)
    });

    // Like the Unix `diff`, exit with 1 if there are differences.
    if is_diff && differs {
        ExitCode::FAILURE
    } else {
        code
    }
}

/// The text to print, and whether the server's definitions differ from the file.
struct Comparison {
    text: String,
    differs: bool,
}

/// Formats the server's response. With `fails_on_refusals`, fails if the server would reject part of an import.
fn comparison(
    answer: Answer<Differences>,
    fails_on_refusals: bool,
    as_json: bool,
) -> Result<Comparison, Failure> {
    let Answer { reply, document } = answer;
    if fails_on_refusals {
        check_refusals(&reply.refusals)?;
    }

    let differs = !reply.differences.is_empty();
    if as_json {
        let text = with_schema("definitions.import", document);
        return Ok(Comparison { text, differs });
    }

    for warning in &reply.warnings {
        complain(format_args!("warning: {warning}"));
    }
    for refusal in &reply.refusals {
        complain(format_args!(
            "warning: an import would refuse {}",
            escape(refusal)
        ));
    }

    let line = |Difference {
                    action,
                    target,
                    changes,
                }| {
        let changes: Vec<_> = changes
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let line = format!("{action} {target} {}", changes.join(" "));
        format!("{}\n", escape(line.trim_end()))
    };
    let text = if differs {
        decode_rows(&reply.differences)?.into_iter().map(line).collect()
    } else {
        "no differences\n".to_owned()
    };
    Ok(Comparison { text, differs })
}
