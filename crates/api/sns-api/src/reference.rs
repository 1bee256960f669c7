//! The page `docs/reference/sns.md`, generated from the table of actions.

use api_core::topic_policy::SUBSCRIBE;

use crate::actions::{Entry, TABLE};
use crate::context::Access;

const HEAD: &str = "# SNS actions

<!-- Generated from crates/api/sns-api. Run its tests with UPDATE_REFERENCE=1 to update this page. -->

SNS is served on the same port as SQS, with the same keys. For an introduction, see the guides to [topics](../guides/topics.md) and
[webhooks](../guides/webhooks.md).

Requests use the Query protocol: lists are `Name.member.N` and maps `Name.entry.N`. Answers are XML. With `Accept: application/json`
the result comes as plain JSON instead. The service in the signature's credential scope selects SNS; without one, the action's name
does. Metrics label the actions with their service, as in `sns:Publish`.

`GET /SimpleNotificationService-<id>.pem`, the `SigningCertURL` of a signed message, needs no credentials.
";

const FILTERS: &str = r#"
## Filter policies

A filter policy is a JSON object whose keys name attributes of the message, or fields of its JSON body if `FilterPolicyScope` is
`MessageBody`. Each key has a list of conditions. A message matches if every key matches, and a key matches if any condition in its list does.
The key `$or` takes a list of alternative policies. This policy selects paid orders of more than 1,000:

```json
{"kind": ["paid"], "total": [{"numeric": [">", 1000]}]}
```

| In the list | Matches |
|---|---|
| `"paid"`, `5`, `true`, `null` | that value |
| `{"prefix": "eu-"}`, `{"suffix": ".png"}` | a string that begins or ends so |
| `{"equals-ignore-case": "paid"}`, `{"prefix": {"equals-ignore-case": "eu-"}}` | the same in any case; also with `suffix` |
| `{"wildcard": "order-*-eu"}` | a string with any characters in place of `*`; `"\\*"` is a star and `"\\\\"` a backslash |
| `{"anything-but": ["test", 0]}` | any other value |
| `{"anything-but": {"suffix": [".tmp", ".bak"]}}` | a value that matches none of these; also with `prefix`, `equals-ignore-case` and `wildcard` |
| `{"numeric": [">", 0, "<=", 100]}` | a number in the range |
| `{"cidr": "10.0.0.0/24"}` | an IP address in the network |
| `{"exists": false}` | a missing key; with `true`, one that has a value |

Names are case-sensitive. The plain HTTP API stores headers in lower case, so filter on `kind` to match the header `X-MQ-Kind`. Integers of
64 bits match exactly, but numeric ranges compare floating-point numbers.

A policy can have 5 keys and 150 combinations of values. Wildcards have limits of their own:

- A pattern can have 3 stars, and a policy 100 points.
- A pattern with one star has 1 point, and a pattern with more has 3 points for each star. An `anything-but` beside them has 1 point.
- A key with wildcards counts as the sum of its points times the number of these operators. So one key can have ten patterns like `a*`, or
  four like `*a*`.

If all filters of a topic together need more than 4 million comparisons for a message, its publish is refused. A key that may subscribe
can therefore disrupt the topic. To prevent that, deny `sns:Subscribe` in the topic's policy.

## Cause codes

`holdfast sub test`, `holdfast sub stats` and `holdfast topic recent` say why a subscription did not get a message. With `--json` and in the
admin API, each cause has a code:

| Code | Cause |
|---|---|
| `wrong_value`, `wrong_type` | the key has another value, or a type that the operator cannot match, such as a String for `numeric` |
| `no_attribute`, `no_field`, `other_case` | the key is missing, or differs in case |
| `only_in_body`, `only_in_attributes` | the key exists, but outside the filter's scope |
| `binary`, `malformed` | filters ignore Binary attributes, and those whose value is not of their type |
| `not_json`, `no_value` | the body is not a JSON object; the key holds an object, or an array without plain values |
| `present`, `split_array` | `{"exists": false}` found the key; no single element of an array matches all keys |
| `queue_missing`, `denied`, `queue_type` | the queue does not exist; its [policy](../guides/topics.md#queue-policies) denies the topic; it is FIFO and the topic is not |
| `needs_envelope` | raw delivery, with an empty body or more than 10 attributes |
| `webhook_failed`, `expired`, `removed` | the webhook failed its last retry; the message expired in the webhook's queue; it was removed from there |
| `address_blocked` | the webhook's address is not public |
| `pending`, `unsupported` | the subscription is not confirmed; its protocol is not delivered |

In the admin API, a subscription whose queue rejects every message has the state `blocked`, with the cause in `blocked_by`. A webhook
whose last request failed has the state `failing`, with the cause in `last_error`.
"#;

const TAIL: &str = "
## Access

- A key with the scope `send:NAME` can publish to the topic of that name. With `send:NAME` or `recv:NAME` it can read its attributes.
  A scope names at most 80 characters; for a longer name use a prefix with `*`.
- A key with `recv:NAME` can subscribe a queue to the topic if it has both `send:` and `recv:` for that queue, and for the dead-letter
  queue if there is one. It cannot subscribe other endpoints.
- A topic's policy can allow `sns:Publish` and `sns:GetTopicAttributes` to other accounts, and deny `sns:Publish` and `sns:Subscribe`
  to the owner. It is evaluated like a [queue's policy](actions.md#access). It can never stop the owner from changing it.
  A `Deny` stops the other actions on a topic, such as `sns:DeleteTopic`, only if it names them; `sns:*` does not.
  Its conditions can test `sns:Protocol` and `sns:Endpoint` of a Subscribe. A denied `sns:Subscribe` also rejects a `ReplayPolicy` for an
  existing subscription of that endpoint.
- **The ARN of a subscription is enough to delete it.** Only the owner's keys without scopes can list subscriptions. But every
  envelope has the ARN in its `UnsubscribeURL`: use raw delivery for queues whose receivers must not be able to unsubscribe. An HTTP
  endpoint always learns the ARN, and whoever reads its dead-letter queue learns the id in it: confirm with `AuthenticateOnUnsubscribe`.

## Known differences from AWS

- Only queues and HTTP endpoints get messages, and other protocols are [rejected](#subscribe). The actions for SMS and mobile push are answered with `InvalidAction`, unless they are
  [passed on to another emulator](../migrate/localstack.md#other-services).
- Publish with a `PhoneNumber` instead of a topic is refused with `InvalidParameter`. The preset `localstack` accepts it, and sends nothing.
- In a filter policy, `exists: false` also matches a message without any attributes, and `exists: true` also matches `null`. Refusals of
  a policy do not say at which position it is wrong.
- A message has at most 100 attributes. A `MessageStructure` other than `json` is ignored.
- An empty `TracingConfig` or `SignatureVersion` removes the attribute, and a standard topic takes `ContentBasedDeduplication` `false`.
- A topic's `Policy` can name any action, resource and principal, `sns:*` too. Only its size limits it, except in AddPermission.
- Calls by an operator, such as an import of definitions, can set a longer `DisplayName`, and a filter policy with
  more than 5 keys below its top level.
- Subscriptions across accounts are refused with `AuthorizationError`.
- A queue needs no policy to get its own account's topics. Its policy must allow the topic only if it
  [lists services](../guides/topics.md#queue-policies).
- Under `--dev`, ARNs carry the region that the caller signs for, but all regions share one namespace, except under the
  presets [`localstack` and `elasticmq`](migration-rules.md#regions). An account that has no queues or
  topics stands for the caller's ([names under `--dev`](actions.md#names-under---dev)).
- Another account's topic is `NotFound` unless its policy allows the action. AWS answers `AuthorizationError`.
- A message with a character that SQS does not allow, such as NUL, is refused with `InvalidParameter`. Encode binary data.
- Changes, including those of filter policies, apply to every message that is published after their answer.
- A message that would take too long to match against all filter policies of its topic is refused with `InvalidParameter`.
- Envelopes in queues may have an empty `Signature` unless `topics.sign` is `all`. The certificate is self-signed and served by this
  server, so a validator that accepts only AWS hosts must be configured for it.
- Pending subscriptions do not expire, and no mail is sent to confirm `email`. The owner deletes them with `Force`. A subscription that
  is restored after an UnsubscribeConfirmation has a new ARN.
- A `DeliveryPolicy` may leave out `numRetries` and the delays, retry for more than 3,600 seconds in all, and set any content type. It
  reads back as it was set.
- Every subscription of a topic may have a filter policy; AWS allows 200.
- Standard topics can have [an archive and replays](../guides/replay.md) too, but not through `ArchivePolicy` and `ReplayPolicy`.
  An archive loses its oldest messages early if capacity is short.
- A standard topic's replayed message has the `String` attribute `Replayed` with the value `true` in raw delivery, unless that would be
  its eleventh attribute or take it past 1 MiB. A FIFO topic's has none, as at AWS.
- A FIFO queue's deduplication does not drop replayed messages. At AWS, a message that is replayed within five minutes of its
  delivery is dropped as a duplicate.
- Repeating a CreateTopic that has an `ArchivePolicy` succeeds. AWS rejects the repeat.
- There is no data protection, so a new policy is [rejected](#putdataprotectionpolicy).
- There is no encryption by KMS, and no delivery status log. Their settings are stored and have no effect.

## Errors of every action

| Status | Code | When |
|---|---|---|
| 400 | `InvalidParameter` | A parameter is missing or invalid. |
| 403 | `AuthorizationError` | A scope or a policy forbids it, or the account is suspended. |
| 429 | `Throttled` | The account has reached a limit. Metrics count it as `RequestThrottled`, like that of SQS. |
| 500 | `InternalError` | The server made a mistake. |
| 503 | `ServiceUnavailable` | Try again. A publish may have been stored; a FIFO topic recognises the repeat. |

Bad signatures and unreadable requests have [the same codes as in SQS](actions.md#errors-of-every-action).
";

/// Returns the page as Markdown.
pub fn reference() -> String {
    let actions: String = TABLE.iter().map(section).collect();
    format!("{HEAD}{actions}{FILTERS}{TAIL}")
}

fn section(
    Entry {
        name, doc, access, ..
    }: &Entry,
) -> String {
    let mut lines = vec![format!("\n## {name}\n\n{}", doc.summary)];
    if !doc.parameters.is_empty() {
        lines.push("\n| Parameter | | Meaning |\n|---|---|---|".to_owned());
    }

    for parameter in doc.parameters {
        let necessity = if parameter.is_required { "required" } else { "" };
        lines.push(format!(
            "| `{}` | {necessity} | {} |",
            parameter.name, parameter.meaning
        ));
    }

    lines.push(format!("\n- Access: {}.", who(*access)));
    if !doc.errors.is_empty() {
        let errors = doc
            .errors
            .iter()
            .map(|code| code.wire())
            .map(|(status, name)| format!("`{name}` ({status})"));
        lines.push(format!("- Errors: {}.", errors.collect::<Vec<_>>().join(", ")));
    }
    lines.extend(doc.notes.iter().map(|note| format!("- {note}")));
    lines.join("\n") + "\n"
}

fn who(access: Access) -> String {
    match access {
        Access::Owner => "the owner, with a key without scopes".to_owned(),
        Access::OwnerOrAllowed(action) => {
            format!("the owner, and accounts that the policy allows `{action}`")
        }
        Access::Policy(SUBSCRIBE) => format!("the owner, unless the policy denies `{SUBSCRIBE}`"),
        Access::Policy(action) => {
            format!("the owner unless the policy denies `{action}`, and accounts that it allows")
        }
        Access::AnyKey => "any key".to_owned(),
        Access::Bearer => "anybody who knows the parameters; no signature is needed".to_owned(),
    }
}
