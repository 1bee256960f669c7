//! The queues that the file names.

use config::QueueOptions;

use crate::process::Process;
use crate::refusals::check;

fn queues(text: &str) -> Vec<QueueOptions> {
    Process::default().config(text).load().unwrap().queues
}

fn names(text: &str) -> Vec<String> {
    queues(text).iter().map(|queue| queue.key.to_string()).collect()
}

#[test]
fn a_queue_has_what_its_table_says() {
    let text = "
[[queue]]
name = 'orders.fifo'
tenant = '123456789012'
visibility = '2m'
delay = '0s'
retention = '14d'
wait = '20s'
max_message_bytes = '256KiB'
content_based_deduplication = true
dlq = { queue = 'dead.fifo', max_receives = 5 }
tags = { b = '2', a = '' }
";
    let [dead, orders] = &queues(text)[..] else {
        panic!("the dead-letter queue is one too");
    };
    assert_eq!(dead.key.to_string(), "123456789012/dead.fifo");
    assert_eq!(dead.dead_letters, None);
    assert_eq!(orders.key.to_string(), "123456789012/orders.fifo");
    assert_eq!(orders.visibility_seconds, Some(120));
    assert_eq!(orders.delay_seconds, Some(0));
    assert_eq!(orders.retention_seconds, Some(1_209_600));
    assert_eq!(orders.wait_seconds, Some(20));
    assert_eq!(orders.message_bytes_max, Some(262_144));
    assert_eq!(orders.content_based_deduplication, Some(true));
    assert_eq!(orders.dead_letters, Some(("dead.fifo".parse().unwrap(), 5)));
    let tags = [("a", ""), ("b", "2")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(orders.tags, tags);
    let plain = &queues("[[queue]]\nname = 'q'")[0];
    assert_eq!(plain.key.to_string(), "000000000000/q");
    assert_eq!((plain.visibility_seconds, &plain.dead_letters), (None, &None));
}

#[test]
fn the_acceptable_wait_becomes_a_tag() {
    let declared = queues("[[queue]]\nname = 'q'\nmax_wait = '5m'");
    let tag = ("holdfast:max-wait-seconds".to_owned(), "300".to_owned());
    assert_eq!(declared[0].tags, [tag]);
}

#[test]
fn a_dead_letter_queue_comes_before_its_source() {
    let queue = |name: &str, dead: &str| {
        format!("[[queue]]\nname = '{name}'\ndlq = {{ queue = '{dead}', max_receives = 1 }}\n")
    };
    let text = [queue("a", "b"), queue("x", "c"), queue("b", "c")].concat();
    assert_eq!(
        names(&text),
        ["c", "b", "a", "x"].map(|name| format!("000000000000/{name}"))
    );
    // Two that are each other's, and one that is its own.
    let text = [queue("a", "b"), queue("b", "a"), queue("c", "c")].concat();
    assert_eq!(
        names(&text),
        ["b", "a", "c"].map(|name| format!("000000000000/{name}"))
    );
}

#[test]
fn a_queue_that_cannot_be_made_is_refused_with_its_line() {
    let table = |text: &str| Process::default().config(&format!("[[queue]]\nname = 'q'\n{text}"));
    for (text, parts) in [
        (
            "visibilty = '1s'",
            ["\"queue.visibilty\"", "did you mean \"visibility\"?"],
        ),
        (
            "dlq = { name = 'd' }",
            ["\"queue.dlq.name\"", "it has queue, max_receives"],
        ),
        ("dlq = 'd'", ["queue.dlq is of the wrong type", "line 3"]),
        (
            "dlq = { queue = 'd' }",
            ["dlq of the queue \"q\" is not complete", "max_receives"],
        ),
        (
            "dlq = { queue = 'd.fifo', max_receives = 1 }",
            ["\"d.fifo\" cannot be", "both must be FIFO"],
        ),
        (
            "dlq = { queue = 'd', max_receives = 0 }",
            ["from 1 to 1000", "line 3"],
        ),
        (
            "visibility = [30]",
            ["queue.visibility is of the wrong type", "it is a list"],
        ),
        ("visibility = '13h'", ["from 0s to 12h", "line 3"]),
        ("visibility = '1500ms'", ["in whole seconds", "line 3"]),
        ("retention = '15d'", ["from 1m to 14d", "line 3"]),
        ("max_wait = '1s'", ["from 10s to 14d", "line 3"]),
        ("max_message_bytes = 1", ["from 1KiB to 1MiB", "line 3"]),
        (
            "content_based_deduplication = true",
            ["cannot deduplicate messages", "\"q.fifo\""],
        ),
        ("account = '1'", ["twelve digits", "line 3"]),
        (
            "account = '000000000000'\ntenant = '000000000000'",
            ["is set twice", "line 3; h.toml, line 4"],
        ),
        ("tags = { a = 1 }", ["queue.tags.a", "in quotes"]),
        ("tags = { '' = 'x' }", ["cannot have these tags", "line 1"]),
        (
            "[[queue]]\nname = 'q'",
            ["\"q\" is declared twice", "line 1; h.toml, line 3"],
        ),
    ] {
        check(&table(text), &parts);
    }
    check(&Process::default().config("[[queue]]"), &["has no name"]);
    check(
        &Process::default().config("[[queue]]\nname = 'a/b'"),
        &["1 to 80 letters"],
    );
    check(
        &Process::default().config("[queue]\nname = 'q'"),
        &["write [[queue]]"],
    );
    check(&Process::default().config("[[queu]]\nname = 'q'"), &["unknown"]);
}

#[test]
fn only_an_undeclared_dead_letter_queue_starts_with_the_maximum_retention() {
    let text = "
[[queue]]
name = 'a'
dlq = { queue = 'implied', max_receives = 1 }
[[queue]]
name = 'b'
dlq = { queue = 'declared', max_receives = 1 }
[[queue]]
name = 'declared'
[[topic]]
name = 't'
subscriptions = [
    { queue = 'also-subscribed', dlq = 'declared' },
    { queue = 'c', dlq = 'also-subscribed' },
    { queue = 'd', dlq = 'of-subscription' },
]";
    let queues = queues(text);

    let longest: Vec<_> = queues
        .iter()
        .filter(|queue| queue.initial_retention_seconds == Some(1_209_600))
        .map(|queue| queue.key.name.as_str())
        .collect();
    assert_eq!(longest, ["implied", "also-subscribed", "of-subscription"]);
    assert!(queues.iter().all(|queue| queue.retention_seconds.is_none()));
}

#[test]
fn a_dead_letter_queue_that_keeps_less_than_its_source_gets_a_warning() {
    let declared = "[[queue]]\nname = 'dead'\n";
    for (source, dead, expected) in [
        (
            "retention = '14d'",
            declared.to_owned(),
            Some("4d, less than the 14d"),
        ),
        (
            "",
            format!("{declared}retention = '1h'"),
            Some("1h, less than the 4d"),
        ),
        ("retention = '14d'", format!("{declared}retention = '14d'"), None),
        ("retention = '14d'", String::new(), None),
        ("", declared.to_owned(), None),
    ] {
        let text =
            format!("[[queue]]\nname = 'q'\ndlq = {{ queue = 'dead', max_receives = 1 }}\n{source}\n{dead}");
        let warnings = Process::default().dev().config(&text).load().unwrap().warnings;

        assert_eq!(
            warnings.len(),
            usize::from(expected.is_some()),
            "{text}: {warnings:?}"
        );
        if let Some(periods) = expected {
            assert!(warnings[0].contains(periods), "{warnings:?}");
            assert!(warnings[0].contains("h.toml, line 5"), "{warnings:?}");
        }
    }
}
