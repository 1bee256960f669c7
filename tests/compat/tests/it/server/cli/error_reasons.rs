//! The command line decides by an error's code and reason: neither by names in it nor by its sentence.

use anyhow::{Result, ensure};
use harness::{Direction, Relay, Server, Shell};
use serde_json::json;

use super::followed_hints::{done, follow, hint_of};

/// Pairs of texts of equal length, so that `Content-Length` stays right.
type Replacements = &'static [(&'static str, &'static str)];

/// A server that sends no reason, as AWS does.
const WITHOUT_HEADER: Replacements = &[("x-holdfast-reason", "x-something-other")];
/// A server whose sentences the command line has never seen.
const REWORDED: Replacements = &[
    ("is suspended", "was disabled"),
    ("already exists", "is there, only"),
    ("explicit deny", "outright veto"),
    ("is protected", "is untouched"),
];

/// Starts a proxy for the data port that changes the answers.
fn proxy(server: &Server, replacements: Replacements) -> Result<Relay> {
    Relay::filtering(&[server.sqs_address()], move |direction| {
        move |bytes: &mut Vec<u8>| {
            if direction == Direction::ToClient {
                for (old, new) in replacements {
                    *bytes = String::from_utf8_lossy(bytes).replace(old, new).into_bytes();
                }
            }
            Ok(())
        }
    })
}

/// Checks the exit code and the hint of a command, directly and through a proxy that rewords the error.
fn check(server: &Server, shell: &Shell, line: &str, code: i32, expected: &str) -> Result<()> {
    let reworded = proxy(server, REWORDED)?;
    for url in [server.sqs_url(), reworded.url()] {
        let hint = hint_of(shell, &format!("--endpoint {url} {line}"), code)?;
        ensure!(hint.contains(expected), "{line}: {hint}");
    }
    Ok(())
}

#[test]
fn the_header_alone_or_the_sentence_alone_gives_the_reason() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    done(
        &shell,
        "queue create suspended; queue set suspended --protect; topic create t; sub create t suspended",
    )?;
    let without_header = proxy(&server, WITHOUT_HEADER)?;
    for (line, code, expected) in [
        ("queue purge suspended --yes", 6, "--unprotect"),
        ("topic create t --attribute DisplayName=other", 5, "topic show t"),
        ("sub create t suspended --raw", 5, "sub set"),
    ] {
        check(&server, &shell, line, code, expected)?;
        let by_sentence = hint_of(
            &shell,
            &format!("--endpoint {} {line}", without_header.url()),
            code,
        )?;
        ensure!(by_sentence.contains(expected), "{line}: {by_sentence}");
        let by_operator = hint_of(&shell, &format!("{line} --tenant 000000000000"), code)?;
        let without_account = by_operator.replace(" --tenant 000000000000", "");
        ensure!(without_account.contains(expected), "{line}: {by_operator}");
    }
    let no_route = server.get("/api/v1/nothing")?;
    ensure!(no_route.header("x-holdfast-reason") == Some("no_such_path"));
    Ok(())
}

#[test]
fn a_suspended_account_is_told_from_a_missing_permission() -> Result<()> {
    let server = Server::managed()?;
    let operator = Shell::operator(&server);
    done(
        &operator,
        "account create shop --account 200000000001; queue create suspended --tenant shop",
    )?;
    let key = server
        .admin()
        .create_key("shop", json!({ "scopes": ["send:suspended"] }))?;
    let user = Shell::of(&server)
        .variable("AWS_ACCESS_KEY_ID", &key.id)
        .variable("AWS_SECRET_ACCESS_KEY", &key.secret);
    check(&server, &user, "receive suspended", 6, "scopes")?;
    done(&operator, "account suspend shop --yes")?;
    for line in ["send suspended hi", "topic list"] {
        check(&server, &user, line, 6, "tenant resume")?;
    }
    let hint = hint_of(&user, "send suspended hi", 6)?;
    follow(&operator, &hint.replace("ACCOUNT", "shop"))?;
    done(&user, "send suspended hi").map(drop)
}

#[test]
fn a_hint_fits_its_error_whatever_the_names_are() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let tags: String = (0..51).map(|number| format!(" k{number}=v")).collect();
    for name in ["suspended-users", "DelaySeconds", "alphanumeric"] {
        done(&shell, &format!("queue create {name}"))?;
        check(&server, &shell, &format!("queue tag {name}{tags}"), 2, "50 tags")?;
    }
    done(&shell, "queue create q; queue create f --fifo; topic create t")?;
    for (line, expected) in [
        ("send q hi --attr to/tal=1", "each attribute"),
        ("topic publish t hi --attr to/tal=1", "each attribute"),
        ("send q hi --dedup suspended", "remove --dedup"),
        ("send q hi --delay 16m", "0s to 15m"),
        ("send f.fifo hi --dedup d", "add a message group"),
        ("send f.fifo hi --group g", "add a deduplication id"),
        ("send f.fifo hi --group FilterPolicyé --dedup d", "1 to 128"),
        (
            "send f.fifo hi --group g --dedup d --delay 1s",
            "no per-message delay",
        ),
        ("ack q VisibilityTimeout", "holdfast receive q"),
        ("queue create a.b", "1 to 80"),
        ("queue set q --wait 21s", "0s to 20s"),
        ("queue set q --attribute suspended=1", "valid attributes"),
        ("queue set q --attribute ContentBasedDeduplication=true", "FIFO"),
        ("topic create a.b", "1 to 256"),
        (r#"sub create t q --filter {"a":{"b":[1]}}"#, "--scope body"),
        (r#"sub create t q --filter {"suspended":1}"#, "filter policy"),
    ] {
        let hint = hint_of(&shell, line, 2)?;
        ensure!(hint.contains(expected), "{line}: {hint}");
    }
    shell.fails(
        &["topic", "create", "u", "--attribute", "Topic already exists=1"],
        2,
        "correct the value",
    )
}
