//! Findings about accounts, credentials and encryption.

use crate::english::{counted, duration};
use crate::findings::credential::ExpiringCredential;
use crate::findings::list::{Finding, FindingLevel};
use crate::findings::numbers::{Numbers, seal_keys_text};
use crate::findings::phrases::{amount, clause};
use crate::findings::remedy::{command, plain, quote};

/// Minimum lifetime of a renewed credential. A new key must outlive the default grace period of the old key.
const LIFETIME_DAYS_MIN: u64 = 2;
/// Maximum credential lifetime that the server accepts.
const LIFETIME_DAYS_MAX: u64 = 3_650;

/// The condition of `key_expiring` and `token_expiring`.
const EXPIRING: &str = "An access key, or an operator's token, is in use and expires within 14 days (or a \
    sixth of its lifetime, if that is less). A key is in use for 14 days after a request.";
/// The condition of `key_expired` and `token_expired`.
const EXPIRED: &str = "Requests with an expired key or token were rejected within the last 5 minutes. \
    [Not every request counts](#expiring-credentials).";

declare_findings! {
    /// The account is suspended
    AccountSuspended {
        code: "account_suspended",
        rank: 760,
        runbook: "account-suspended",
        condition: "An operator has suspended the account (`held`).",
        sentence: |_| Some("suspended, so all its requests are rejected".into()),
        remedy: |finding| Some(command("tenant resume", &[finding.subject.account_name()?], None)),
    }

    /// An access key that is in use expires soon
    KeyExpiring {
        code: "key_expiring",
        rank: 410,
        runbook: "expiring-credentials",
        condition: EXPIRING,
        sentence: |finding| credential("access key", &finding.numbers),
        remedy: renewal,
    }

    /// An operator's token that is in use expires soon
    TokenExpiring {
        code: "token_expiring",
        rank: 420,
        runbook: "expiring-credentials",
        condition: EXPIRING,
        sentence: |finding| credential("the token of operator", &finding.numbers),
        remedy: renewal,
    }

    /// Requests with an expired access key were rejected within the last 5 minutes
    KeyExpired {
        code: "key_expired",
        rank: 240,
        runbook: "expiring-credentials",
        condition: EXPIRED,
        sentence: |finding| credential("access key", &finding.numbers),
        alert: Some("HoldfastKeyExpired"),
        remedy: renewal,
    }

    /// Requests with an operator's expired token were rejected within the last 5 minutes
    TokenExpired {
        code: "token_expired",
        rank: 250,
        runbook: "expiring-credentials",
        condition: EXPIRED,
        sentence: |finding| credential("the token of operator", &finding.numbers),
        remedy: renewal,
    }

    /// A node is set to encrypt, but another node's setting lets data be stored unencrypted
    EncryptionLapsed {
        code: "encryption_lapsed",
        rank: 710,
        runbook: "encryption-lapsed",
        condition: "A node has `store.encryption = \"seal\"`, and the named node does not.",
        sentence: |_| {
            let text = "store.encryption is not seal, unlike on other nodes, so messages are stored \
                unencrypted when it leads";
            Some(text.into())
        },
        remedy: |_| plain("seal status"),
    }

    /// Secrets of access keys are stored unencrypted
    KeysUnencrypted {
        code: "keys_unencrypted",
        rank: 720,
        runbook: "unencrypted-keys",
        condition: "The secrets of access keys are stored unencrypted (`held` while no seal key is set).",
        sentence: |Finding { numbers, .. }| {
            Some(format!("{} stored unencrypted", amount(numbers.count, "access key")?))
        },
        remedy: rotate_seal_key,
    }

    /// The node cannot read some access keys, so it rejects their clients
    KeysRejected {
        code: "keys_rejected",
        rank: 230,
        runbook: "keys-rejected",
        condition: "A node cannot read some access keys.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "rejects {} that it cannot read; restart it with the original HOLDFAST_SEAL_KEY",
                amount(numbers.count, "access key")?
            ))
        },
        alert: Some("HoldfastKeysRejected"),
        remedy: |_| plain("seal status"),
    }

    /// The node lacks a seal key that is in use
    SealKey {
        code: "seal_key",
        rank: 220,
        runbook: "keys-rejected",
        condition: "A node lacks a seal key that stored secrets need, or that another node uses. Critical \
            if it cannot serve.",
        sentence: |finding| Some(missing_seal_key(&finding.numbers)),
        alert: Some("HoldfastKeysRejected"),
        remedy: |_| plain("seal status"),
    }

    /// Webhooks of the topic get no messages, because the seal key of their secrets is missing
    WebhookLocked {
        code: "webhook_locked",
        rank: 260,
        runbook: "seal-key-missing",
        condition: "A webhook gets no messages, because the leader lacks the seal key of its secret.",
        sentence: |finding| locked_webhooks(&finding.numbers),
        remedy: |_| plain("seal status"),
    }

    /// The node's seal key differs from another node's, so role sessions do not work on every node
    SessionsRefused {
        code: "sessions_refused",
        rank: 270,
        runbook: "role-sessions-refused",
        condition: "Roles exist, and two nodes have different seal keys.",
        sentence: |_| {
            let text = "its seal key differs from another node's, so role sessions do not work on every \
                node";
            Some(text.into())
        },
        alert: Some("HoldfastSessionsRefused"),
        remedy: |_| plain("seal status"),
    }

    /// Roles or operators name an issuer that the node is not configured for
    IssuerMissing {
        code: "issuer_missing",
        rank: 280,
        runbook: "issuer-missing",
        condition: "`roles` or `operators` name an `issuer` that the node does not know. Critical if roles \
            do.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "is not configured for issuer {}, which is named by {}",
                numbers.issuer.as_ref()?,
                dependents(numbers)
            ))
        },
        alert: Some("HoldfastIssuerMissing"),
        remedy: |_| plain("role issuers"),
    }

    /// The node cannot fetch the keys of an issuer
    IssuerFailing {
        code: "issuer_failing",
        rank: 290,
        runbook: "issuer-failing",
        condition: "The node's last attempt to fetch the keys of an `issuer` failed. Critical if it has \
            none.",
        sentence: |finding| issuer_failing(&finding.numbers),
        alert: Some("HoldfastIssuerFailing"),
        remedy: |_| plain("role issuers"),
    }

    /// Requests were rejected within the last minute because the client's clock differs
    ExpiredSignatures {
        code: "expired_signatures",
        rank: 370,
        runbook: "clock-skew",
        condition: "Requests got `RequestExpired` in the last minute.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "{} rejected in the last minute: client and server clocks differ",
                amount(numbers.count, "request")?
            ))
        },
        alert: Some("HoldfastClockSkew"),
    }

    /// The certificate expires soon, or its files are unusable
    Certificate {
        code: "certificate",
        rank: 400,
        runbook: "certificate",
        condition: "The certificate in the setting `option` is unusable, or expires within 14 days (or a \
            sixth of its lifetime, if that is less).",
        sentence: |finding| Some(certificate(&finding.numbers)),
        alert: Some("HoldfastCertificateStale"),
    }
}

fn credential(kind: &str, numbers: &Numbers) -> Option<String> {
    let credential = numbers.credential.as_ref()?;
    let label = credential.label.as_ref().map(|label| format!("({label})"));
    let state = match numbers.seconds_left? {
        0 => "has expired, so its requests are rejected".to_owned(),
        seconds => format!("is in use and expires in {}", duration(seconds)),
    };
    let next = clause("; switch its clients to ", credential.replaced_by.as_ref());

    Some(format!(
        "{kind} {}{} {state}{next}",
        credential.name,
        clause(" ", label)
    ))
}

fn locked_webhooks(numbers: &Numbers) -> Option<String> {
    let webhooks = counted(numbers.count?, "webhook");
    let keys = seal_keys_text(&numbers.seal_keys);
    Some(format!(
        "{webhooks} cannot be called without {keys}; the messages are kept"
    ))
}

fn missing_seal_key(numbers: &Numbers) -> String {
    let keys = (!numbers.seal_keys.is_empty()).then(|| seal_keys_text(&numbers.seal_keys));
    format!("lacks a seal key that is in use{}", clause("; it needs ", keys))
}

fn dependents(numbers: &Numbers) -> String {
    let kinds = [(numbers.roles, "role"), (numbers.operators, "operator")].into_iter();
    let amounts = kinds.filter_map(|(count, noun)| amount(count.filter(|count| *count > 0), noun));
    amounts.collect::<Vec<_>>().join(" and ")
}

fn issuer_failing(numbers: &Numbers) -> Option<String> {
    let effect = match numbers.count? {
        0 => "so it refuses its tokens",
        _ => "and still uses the last ones",
    };
    let issuer = numbers.issuer.as_ref()?;
    Some(format!("cannot fetch the keys of issuer {issuer}, {effect}"))
}

fn certificate(numbers: &Numbers) -> String {
    let setting = clause(" in ", numbers.option.as_ref());
    match numbers.seconds_left {
        Some(0) => format!("the certificate{setting} has expired"),
        Some(seconds) => format!("the certificate{setting} expires in {}", duration(seconds)),
        None => format!("the new certificate{setting} is unusable, so the previous one is still served"),
    }
}

/// Returns the command that creates a replacement for an expiring credential. If the replacement already exists,
/// returns the command that lists both credentials.
fn renewal(finding: &Finding) -> Option<String> {
    let ExpiringCredential {
        name,
        lifetime_days,
        replaced_by,
        successor,
        ..
    } = finding.numbers.credential.as_deref()?;

    let expires = format!(
        "--expires {}d",
        lifetime_days.clamp(&LIFETIME_DAYS_MIN, &LIFETIME_DAYS_MAX)
    );

    Some(match (successor, replaced_by) {
        (None, None) => command(&format!("key rotate {} {expires}", quote(name)), &[], None),
        (None, Some(_)) => command("key list", &[], finding.subject.account_name()),
        (Some(operator), None) => {
            let mut verb = format!(
                "operator create {} --role {}",
                quote(&operator.name),
                quote(&operator.role)
            );
            verb.extend(
                operator
                    .accounts
                    .iter()
                    .map(|account| format!(" --tenant {}", quote(account))),
            );
            verb.extend(operator.reads_bodies.then_some(" --reads-bodies"));
            command(&format!("{verb} {expires}"), &[], None)
        }
        (Some(_), Some(_)) => command("operator list", &[], None),
    })
}

fn rotate_seal_key(finding: &Finding) -> Option<String> {
    // At the level `held`, there is no seal key to rotate to.
    if finding.level == FindingLevel::Held {
        return None;
    }
    plain("seal rotate")
}
