//! Generates the reference page of the SQS actions from the table of actions.

use std::fmt::Write;

use api_core::{Access, Code};

use crate::action::Entry;
use crate::actions::TABLE;

/// The errors that any action can return.
const COMMON: [Code; 18] = [
    Code::ExpiredToken,
    Code::IncompleteSignature,
    Code::InternalFailure,
    Code::InvalidAction,
    Code::InvalidClientTokenId,
    Code::InvalidParameterValue,
    Code::MalformedQueryString,
    Code::MethodNotAllowed,
    Code::MissingAction,
    Code::MissingAuthenticationToken,
    Code::MissingParameter,
    Code::RequestExpired,
    Code::RequestThrottled,
    Code::RequestTimeout,
    Code::RequestTooLarge,
    Code::Serialization,
    Code::ServiceUnavailable,
    Code::SignatureDoesNotMatch,
];

const HEAD: &str = "\
# Actions

<!-- Made from the table of actions; a test compares the two. UPDATE_REFERENCE=1 writes it anew. -->

Every action can be called in both protocols of SQS: AWS JSON 1.0, and Query (GET or POST, answered in XML, or in JSON
with `Accept: application/json`). An action about a queue can be called at `/` or at the queue's own URL; CreateQueue
and ListQueues at `/` only in Query. A queue is found by account and name; host, port and scheme of its URL do not
matter. A queue of another account gets the answer of a missing queue, unless its policy allows the action. A batch
action reports a missing queue before anything that is wrong with its entries.

The body decides the protocol. Parameters with an `Action`, in the body or the query string, are Query whatever
`X-Amz-Target` and `Content-Type` say. A JSON object with `X-Amz-Target` is AWS JSON under any content type but
`application/json`, which gets 404 as on AWS.

";

const ACCESS: &str = "\
## Access

A queue's `Policy` says which other accounts may use it, and can deny actions to its owner too. Effect, Principal,
Action, Resource and their `Not` forms are evaluated; an explicit Deny wins over every Allow. A Resource can contain `*`
and `?`. An Action is a whole name or `sqs:*`; patterns such as `sqs:Send*` are refused, as on AWS.

Conditions are evaluated where their key is known: `aws:SecureTransport`, `aws:SourceIp`, `aws:PrincipalAccount`,
`aws:PrincipalArn`, `aws:CurrentTime` and `aws:EpochTime`. Keys that only calls of AWS services, users, roles and private
networks have (`aws:SourceArn`, `aws:SourceAccount`, `aws:PrincipalTag/...`, `aws:SourceVpc` and the like) count as missing.
Behind a proxy, the first two need [`server.trusted_proxies`](../operations/proxy.md): without it, the `aws:SourceIp` of a forwarded
call is unknown, so a statement that tests it never allows and always denies. With `--dev` all calls are secure. A statement with another key, or about a
single user or role, also never allows and always denies, and the log says so when the policy is set.

- An action is asked for under the name in its own section; batch actions under that of the single one.
- An account that a policy does not allow gets the answer of a missing queue, so that nobody learns which queues others
  have. An owner whom the policy denies an action gets AccessDenied.
- All other actions are the owner's alone. No policy can give them away. A `Deny` stops one only if it names it, as
  `sqs:DeleteQueue` or `sqs:Delete*` do; `sqs:*`, `*` and `NotAction` do not. The owner can always read and change the policy.
  See [Protecting a queue](../operations/deletion.md#protecting-a-queue).
- A receipt handle is good for every account that may use it on the queue it is from.

## Fair queues

A standard queue becomes a fair queue as soon as a message has a `MessageGroupId`; there is nothing to configure. Receives then serve
the groups in turn, so that a backlog in one group, such as that of one customer, does not keep the others waiting.

- The next message comes from the group that has the fewest messages in flight. Among equal groups, it comes from the one that was served
  longest ago.
- Every fourth message is the oldest of the whole queue, so that no group starves.
- Messages without a `MessageGroupId` share one group.
- Unlike in a FIFO queue, several consumers can hold messages of one group at the same time, and order is not guaranteed.

The [guide to queues](../guides/queues.md) has an example.

## Names under `--dev`

Configurations often carry a region and an account from somewhere else. With `--dev`, in SQS and in SNS:

- ARNs in answers have the region that the request is signed for, and its partition (`aws-cn` for `cn-north-1`). Without a
  signature they have `server.region`. All regions share one set of queues and topics, except under the
  presets [`localstack` and `elasticmq`](migration-rules.md#regions).
- An account in a URL, an ARN or `QueueOwnerAWSAccountId` means the caller's if it has no queues and no topics, or is no
  12-digit number, as in `your-account-id`. An account that has a queue or a topic stays separate.
- A policy applies to its queue or topic whichever region and account its ARNs have.
- A `RedrivePolicy` reads back with the caller's region and the queue's own account, and a `RedriveAllowPolicy` with that account.
  For tools that compare what they have set, such as Terraform, use the account number as the access key id.

";

/// The deliberate differences between this server and AWS, with their reasons.
const DIFFERENCES: [&str; 13] = [
    "Counters are exact and say how it is now. Those of AWS are approximate and up to a minute late.",
    "A queue that was deleted is gone at once, and a purge has happened when its answer comes. AWS takes up to 60 \
     seconds for each.",
    "A queue of another account, and a missing permission for it, are `NonExistentQueue`. AWS says AccessDenied, which \
     tells a stranger that the queue exists.",
    "Only the queue's owner can call ListDeadLetterSourceQueues, so other accounts cannot discover its \
     source queues. On AWS, a policy can grant it.",
    "Users and roles in policies, and conditions about them, never allow and always deny, since there is no IAM to ask.",
    "A message of 2 MiB is refused with the reason; AWS answers 413 without one.",
    "`KmsMasterKeyId`, `KmsDataKeyReusePeriodSeconds` and `SqsManagedSseEnabled` select no key: the server \
     [encrypts](../operations/encryption.md) all queues with its own keys, so a KMS key that does not exist causes no error.",
    "`FifoThroughputLimit` is shown and limits nothing; what an account may use is what operators say (`RequestThrottled`).",
    "`SenderId` is the id of the access key; AWS has the id of an IAM user or role there.",
    "A message move task without a rate moves as fast as it can; AWS chooses a rate.",
    "A server answers for one region, its own, and so has one queue of each name. With `--dev` it takes requests and ARNs of any \
     region, and still has one queue of each name, unless it stands in for LocalStack or ElasticMQ.",
    "A request that is signed for another service of AWS, such as S3, gets 501 `NotImplemented` with the name of that service.",
    "A queue with the name of one that was deleted less than 60 seconds ago, and a second purge within 60 seconds, are \
     refused as on AWS, unless the limits are relaxed as in `--dev`.",
];

/// Number of actions that Amazon SQS has.
const ACTIONS_OF_SQS: usize = 23;

/// Returns the page as Markdown.
pub fn reference() -> String {
    let mut page = HEAD.to_owned();
    let count = TABLE.len();
    writeln!(
        page,
        "Supported are {count} of the {ACTIONS_OF_SQS} actions of SQS.\n"
    )
    .expect("a String takes everything");

    for entry in TABLE {
        write_action(&mut page, entry);
    }

    page.push_str(ACCESS);
    page.push_str("## Known differences from AWS\n\n");
    for difference in DIFFERENCES {
        writeln!(page, "- {difference}").expect("a String takes everything");
    }
    page.push_str(
        "\nSee also [the results of AWS's own checks](../compatibility.md) and \
         [which clients are tested](../clients.md).\n",
    );

    page.push_str("\n## Errors of every action\n\n");
    write_errors(&mut page, &COMMON);
    page.push_str(
        "\nA 503 can be tried again after the seconds in `Retry-After`. It is not always known then whether the \
         request was carried out: a send may be there twice, which deduplication on a FIFO queue prevents.\n",
    );
    page
}

fn write_action(page: &mut String, entry: &Entry) {
    let doc = &entry.doc;
    let mut line = |text: String| {
        page.push_str(&text);
        page.push('\n');
    };

    line(format!("## {}\n\n{}\n", entry.name, doc.summary));
    line("| Parameter | | Meaning |\n|---|---|---|".to_owned());
    for parameter in doc.parameters {
        let necessity = if parameter.is_required { "required" } else { "" };
        line(format!(
            "| `{}` | {necessity} | {} |",
            parameter.name, parameter.meaning
        ));
    }
    line(String::new());

    line(match entry.access {
        Access::Owner => "Access: the owner alone.\n".to_owned(),
        Access::OwnerOrAllowed(action) => {
            format!("Access: the owner, and others whom the queue's policy allows `sqs:{action}`.\n")
        }
        Access::Policy(action) => format!(
            "Access: the owner, unless the queue's policy denies `sqs:{action}`, and others whom it allows it.\n"
        ),
    });

    let mut errors = doc.errors.to_vec();
    errors.extend(matches!(entry.access, Access::Policy(_)).then_some(Code::AccessDenied));
    if !errors.is_empty() {
        line("Errors of its own:\n".to_owned());
        write_errors(page, &errors);
        page.push('\n');
    }

    for note in doc.notes {
        page.push_str("- ");
        page.push_str(note);
        page.push('\n');
    }
    if !doc.notes.is_empty() {
        page.push('\n');
    }
}

fn write_errors(page: &mut String, errors: &[Code]) {
    page.push_str("| Status | Query code | JSON type |\n|---|---|---|\n");
    for code in errors {
        let wire = code.wire();
        let json_name = wire
            .json_type
            .split_once('#')
            .map_or(wire.json_type, |(_, name)| name);
        writeln!(page, "| {} | `{}` | `{json_name}` |", wire.status, wire.query)
            .expect("a String takes everything");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/actions.md");
        if std::env::var_os("UPDATE_REFERENCE").is_some() {
            std::fs::write(path, reference()).unwrap();
        }
        let written = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            written == reference(),
            "docs/reference/actions.md is out of date; run with UPDATE_REFERENCE=1"
        );
    }
}
