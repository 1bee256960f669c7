//! The tutorial and the guides as a reader follows them: one after another, in one shell and folder, against one server.
//!
//! The guide to Django needs a project of its own, and runs in the suite `packages`. The guide to the console has no example.

use anyhow::Result;
use harness::Postgres;

use crate::fixtures::documents::{Guide, follow_guides};

/// Provides the packages that the guides ask the reader to install. The guide to jobs installs the Python library itself, and pip
/// puts its commands into `~/packages/bin`. `node_modules` is a link to the packages that all tests share, so it is not added to.
const PACKAGES: &str = r#"PATH=~/packages/bin:$PATH:$(dirname "$HOLDFAST_TEST_PYTHON_WORKERS")
PYTHONPATH+=:$("$HOLDFAST_TEST_PYTHON_WORKERS" -c 'import site; print(site.getsitepackages()[0])')
shared=$(readlink node_modules); rm node_modules; mkdir node_modules
ln -s "$shared"/* node_modules; ln -s "$PWD/clients/typescript" node_modules/holdfast-queue"#;

const FIVE_MINUTES: Guide<'_> = (
    "docs/five-minutes.md",
    &["from Python", "cannot be printed", "0 failed"],
);

const QUEUES: Guide<'_> = (
    "docs/guides/queues.md",
    &[
        r#"processing {"pickup": 1}"#,
        "failed entries: []",
        "{'ApproximateNumberOfMessages': '3'}",
        "visibility timeout is now 600 s",
        "  delayed  ",
        "ten minutes later",
        "deposit 100\n",
        "withdraw 30\n",
        // One of the two messages received, although it was the last of four to be sent.
        "small 1\n",
    ],
);

const DEAD_LETTERS: Guide<'_> = (
    "docs/guides/dead-letters.md",
    &[
        "refunds  4",
        "eu     2\nus     2",
        "dead letter source: refunds",
        "moved 1 message\n",
        "original=deleted",
        "moved 2 messages out of refunds-dlq",
        r#"{"refund": 3, "bank": "east"}"#,
        "deleted 1 message",
        "sent 1 message of refunds.jsonl to refunds",
    ],
);

const TOPICS: Guide<'_> = (
    "docs/guides/topics.md",
    &[
        r#"New order {"total": 2500}"#,
        "ledger      delivered  -\nreview      filtered   total is 25, which does not match",
        "delivered to 1 of 2, 1 filtered out",
        r#"{"total": 25}"#,
        "review      0          1         0              0",
        "review: filtered out (total is 25, which does not match)",
        "changed 3 settings",
        r#""payload_text":"Ada signed up""#,
        "crm     signups--crm     1\nemails  signups--emails  0",
        "Ada signed up\n",
    ],
);

const REPLAY: Guide<'_> = (
    "docs/guides/replay.md",
    &["would replay 1 message", "replayed 1 message"],
);

const WEBHOOKS: Guide<'_> = ("docs/guides/webhooks.md", &[r#"accepted {"order":42}"#]);

const PUSH: Guide<'_> = (
    "docs/guides/push.md",
    &["shipping order 1", "2 messages: 1 succeeded, 1 failed"],
);

const JOBS: Guide<'_> = (
    "docs/guides/jobs.md",
    &[
        "the sum is 5",
        "doubled: [0, 2, 4, 6, 8]",
        "reminder-7 succeeded",
        "{'rows': 42}",
        r#""done":3"#,
        r#""output":{"rows":42}"#,
        r#""id":"mail-42""#,
    ],
);

const RETRIES: Guide<'_> = (
    "docs/guides/retries.md",
    &[
        "succeeded in attempt 2",
        "bad_address  send_receipt  1",
        "pay_out failed with ConnectionError: the bank is down",
        "replayed",
        "total: 2 succeeded",
    ],
);

const IDEMPOTENCY: Guide<'_> = (
    "docs/guides/idempotency.md",
    &[
        "statement-42-2020-05 is queued",
        "one job: True",
        "jobs for three changes: 1",
        "it renders: {'revision': 3}",
        "sales,42",
    ],
);

const EFFECTS: Guide<'_> = (
    "docs/reference/effects.md",
    &[
        "wrote reports/export-1.csv",
        "found reports/export-42.csv",
        "lease_lost",
        "succeeded  kind=export v1  attempt 2 of 5  result=reports/export-42.csv",
        "late calls: 1",
        "total: 3 succeeded",
    ],
);

const WORKERS: Guide<'_> = (
    "docs/guides/workers.md",
    &[
        "copied 3 pages",
        "export-52 attempt 1: succeeded",
        "export-53 attempt 1: quarantined (exit_65)",
        "2020-05,42",
        "exit_65  export  1",
    ],
);

const LIMITS: Guide<'_> = (
    "docs/guides/job-limits.md",
    &[
        "started: acme-1 globex-1\n",
        "running: 2\n",
        "scheduled: 3\nof acme: 2\ncancelled: 2\n",
        "order: password-reset-1 newsletter-1",
    ],
);

const SCHEDULES: Guide<'_> = (
    "docs/guides/schedules.md",
    &[
        "0 3 * * * (Europe/Berlin)",
        r#""schedule":"ping""#,
        "sales-by-hand",
        "writing the report as pdf",
    ],
);

const WORKFLOWS: Guide<'_> = (
    "docs/guides/workflows.md",
    &[
        "total: 600",
        "published 1500 bytes",
        "refunding payment-piano\nreleasing lamp\nrefunding payment-lamp\nthe order is cancelled",
        "ordered tea and milk",
        "the trial has diverged\nbilling after a month\nchecking the card first",
        "2 passed",
    ],
);

const WORKFLOW_PATTERNS: Guide<'_> = (
    "docs/guides/workflow-patterns.md",
    &[
        "working on the tests\ndeleting box-1\nthe agent is cancelled",
        "booked air",
        "billing month 1\nbilling month 2\nsub-8 has succeeded",
        "published 1500 bytes",
    ],
);

const OUTBOX: Guide<'_> = (
    "docs/guides/outbox.md",
    &[
        "outbox_published",
        "shipments/ship 43",
        "1 row pending again",
        "holdfast_outbox_pending",
        "\"id\":\"ship-44\"",
        "would replay 1",
    ],
);

const SQS_WORKERS: Guide<'_> = (
    "docs/guides/sqs-workers.md",
    &[
        "export-2 quarantined",
        "exporting costs",
        "exporting sales",
        "export-5 succeeded",
    ],
);

#[test]
fn the_guides_work_as_written() -> Result<()> {
    let postgres = Postgres::start()?;
    let prelude = format!(
        "{PACKAGES}\nDATABASE_URL='{}'; PATH={}:$PATH",
        postgres.url(),
        postgres.programs().display()
    );
    let guides = [
        FIVE_MINUTES,
        QUEUES,
        DEAD_LETTERS,
        TOPICS,
        REPLAY,
        WEBHOOKS,
        PUSH,
        JOBS,
        RETRIES,
        IDEMPOTENCY,
        EFFECTS,
        WORKERS,
        LIMITS,
        SCHEDULES,
        WORKFLOWS,
        WORKFLOW_PATTERNS,
        OUTBOX,
        SQS_WORKERS,
    ];
    follow_guides(&prelude, &guides)
}
