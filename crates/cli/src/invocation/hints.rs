//! Carries `--tenant` over to the commands that hints suggest, so that they act on the same account.

use std::sync::OnceLock;

use clap::{ArgMatches, Command};

use crate::display::shell::quote;

const PROGRAM: &str = "holdfast ";

struct Invocation {
    account: String,
    commands: fn() -> Command,
}

static INVOCATION: OnceLock<Invocation> = OnceLock::new();

/// Remembers the account that the command line names. `commands` is called only when a hint is printed.
pub fn remember_account(mut matches: &ArgMatches, commands: fn() -> Command) {
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }
    if let Ok(Some(account)) = matches.try_get_one::<String>("tenant") {
        INVOCATION.get_or_init(|| Invocation {
            account: account.clone(),
            commands,
        });
    }
}

/// Adds the account to each command in a hint that takes `--tenant` and lacks it.
pub(crate) fn with_account(hint: &str) -> String {
    let Some(Invocation { account, commands }) = INVOCATION.get() else {
        return hint.to_owned();
    };
    let root = commands();
    let mut parts = Vec::from_iter(hint.split(PROGRAM).map(str::to_owned));
    for part in &mut parts[1..] {
        if let Some(place) = place_for_account(&root, part) {
            part.insert_str(place, &format!(" --tenant {}", quote(account)));
        }
    }
    parts.join(PROGRAM)
}

/// Returns the end of the command's name. Any later place could be in prose, in quotes or after `--`.
fn place_for_account(root: &Command, text: &str) -> Option<usize> {
    let line = text.split(['`', '\n']).next()?;
    if line.contains(" --tenant") || line.contains(" --help") {
        return None;
    }
    let (mut command, mut length, mut takes_account) = (root, 0, false);
    for word in line.split([' ', ',', ';', ')']) {
        let Some(inner) = command.find_subcommand(word) else {
            break;
        };
        takes_account |= inner
            .get_arguments()
            .any(|argument| argument.get_id() == "tenant" && !argument.is_positional());
        (command, length) = (inner, length + word.len() + 1);
    }
    takes_account.then(|| length - 1)
}
