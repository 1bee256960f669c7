//! Values and secrets as people type and save them.

use config::{ClusterSecurity, Fsync, LogFormat};

use crate::process::Process;
use crate::refusals::check;

#[test]
fn a_time_in_the_file_may_be_a_number_of_seconds() {
    for (text, seconds) in [
        ("30", 30),
        ("30.0", 30),
        ("'30'", 30),
        ("'5min'", 300),
        ("'1.5h'", 5_400),
    ] {
        let process = Process::default().config(&format!("[[queue]]\nname = 'q'\nvisibility = {text}"));
        assert_eq!(
            process.load().unwrap().queues[0].visibility_seconds,
            Some(seconds),
            "{text}"
        );
    }
    for (text, says) in [("0.5", "whole seconds"), ("'5M'", "months"), ("30s", "quotes")] {
        check(
            &Process::default().config(&format!("[[queue]]\nname = 'q'\nvisibility = {text}")),
            &[says, "line 3"],
        );
    }
}

#[test]
fn sizes_have_binary_and_decimal_units() {
    let variable = |text| Process::default().variable("HOLDFAST_CACHE_BYTES", text);
    for (text, bytes) in [
        ("64Mi", 67_108_864),
        ("64MB", 64_000_000),
        ("1.5GiB", 1_610_612_736),
        ("1TiB", 1_099_511_627_776),
    ] {
        let file = Process::default().config(&format!("[store]\ncache_bytes = '{text}'"));
        for process in [variable(text), file] {
            assert_eq!(process.load().unwrap().store.cache_bytes, bytes, "{text}");
        }
    }
    check(&variable("64M"), &["ambiguous", "64MiB", "64MB"]);
    check(&variable("2TiB"), &["from 0 to"]);
}

#[test]
fn booleans_and_words_are_read_in_any_case() {
    let open = |text| {
        Process::default()
            .dev()
            .flag("bind", "0.0.0.0")
            .variable("HOLDFAST_OPEN", text)
    };
    for text in ["1", "True", "YES", "on \r"] {
        assert!(open(text).load().is_ok(), "{text}");
    }
    check(&open("0"), &["full access"]);
    let process = Process::default()
        .variable("HOLDFAST_LOG", "DEBUG, broker=Warning\r")
        .variable("TINYMQ_FSYNC", "0")
        .variable("HOLDFAST_CLUSTER_ALLOW_INSECURE", "No")
        .variable("HOLDFAST_LEADER_ELECTION", "0")
        .variable("SHARED_SQS_LEADER_ELECTION", "False")
        .flag("log-format", "JSON")
        .flag("bind", "localhost")
        .config("[server]\nport = '4200'\n[[queue]]\nname = 'q.fifo'\ncontent_based_deduplication = 'Yes'");
    let options = process.load().unwrap();
    assert_eq!(options.log.level, "debug,broker=warn");
    assert_eq!(
        (options.log.format, options.store.fsync),
        (LogFormat::Json, Fsync::Off)
    );
    assert_eq!(
        (options.server.bind, options.server.port),
        ([127, 0, 0, 1].into(), 4200)
    );
    assert_eq!(options.queues[0].content_based_deduplication, Some(true));
}

#[test]
fn the_file_names_a_queue_by_its_url_or_arn_too() {
    let text = "
[[queue]]
name = 'http://localhost:4100/123456789012/a'
dlq = { queue = 'arn:aws:sqs:eu-west-1:123456789012:b', max_receives = 1 }
[[topic]]
name = 't'
subscriptions = [{ queue = 'arn:aws:sqs:us-east-1:000000000000:c' }]";
    let queues = Process::default().config(text).load().unwrap().queues;
    let keys: Vec<_> = queues.iter().map(|queue| queue.key.to_string()).collect();
    assert_eq!(keys, ["123456789012/b", "123456789012/a", "000000000000/c"]);
    let foreign = text.replace("4100/123456789012", "4100/000000000000");
    check(
        &Process::default().config(&foreign),
        &["a queue of account 123456789012", "line 4"],
    );
}

#[test]
fn only_a_secret_from_a_file_or_a_variable_is_trimmed() {
    for (text, secret) in [("file:/s", "a b"), ("env:S", "a b"), (" a b ", " a b ")] {
        let process = Process::default()
            .file("/s", "\u{feff}a b \r\n")
            .variable("S", " a b\r");
        let options = process
            .config(&format!("[admin]\ntoken = '{text}'"))
            .load()
            .unwrap();
        assert!(options.admin.token.unwrap().is(secret.as_bytes()), "{text}");
    }
}

#[test]
fn a_cluster_secret_is_trimmed_and_has_no_second_form() {
    let secret = "0123456789abcdef0123456789abcdef";
    let process = Process::default()
        .config("[cluster]\nlisten = 'a'\nsecret = 'file:/s'")
        .file("/s", &format!("\u{feff}{secret} \r\n"));
    let ClusterSecurity::Secret { current, previous } = process.load().unwrap().cluster.unwrap().security
    else {
        panic!("there is a secret");
    };
    assert_eq!(current.expose(), secret.as_bytes());
    assert!(previous.is_none());
}

#[test]
fn characters_that_only_look_right_are_named() {
    for (line, says) in [
        ("port\u{a0}= 1", "no-break space"),
        ("region = \u{201c}eu-west-1\u{201d}", "typographic quotes"),
        ("port = 1\ropen = true\r", "not CR alone"),
    ] {
        check(
            &Process::default().config(&format!("[server]\n{line}")),
            &[says, "line 2"],
        );
    }
}
