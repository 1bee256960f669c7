//! Findings about accounts, credentials and encryption.

use crate::english::{counted, duration};
use crate::findings::credential::ExpiringCredential;
use crate::findings::list::{Finding, FindingLevel};
use crate::findings::numbers::{Numbers, seal_keys_text};
use crate::findings::phrases::{Sentence, amount, clause, variant};
use crate::findings::remedy::{command, plain, quote};

/// Minimum lifetime of a renewed credential. A new key must outlive the default grace period of the old key.
const LIFETIME_DAYS_MIN: u64 = 2;
/// Maximum credential lifetime that the server accepts.
const LIFETIME_DAYS_MAX: u64 = 3_650;

declare_findings! {
    /// An operator has suspended the account (`held`).
    AccountSuspended: "account_suspended", rank 760, runbook "account-suspended" {
        sentence: |_| "suspended, so all its requests are rejected",
        remedy: |finding| Some(command("tenant resume", &[finding.subject.account_name()?], None)),
    }

    /// An access key is in use and expires within 14 days (or a sixth of its lifetime, if that is less). A
    /// key is in use for 14 days after a request.
    KeyExpiring: "key_expiring", rank 410, runbook "expiring-credentials" {
        sentence: |numbers| credential("access key", numbers)?,
        remedy: renewal,
    }

    /// An operator's token is in use and expires within 14 days (or a sixth of its lifetime, if that is
    /// less).
    TokenExpiring: "token_expiring", rank 420, runbook "expiring-credentials" {
        sentence: |numbers| credential("the token of operator", numbers)?,
        remedy: renewal,
    }

    /// Requests with an expired access key were rejected within the last 5 minutes. [Not every request
    /// counts](#expiring-credentials).
    KeyExpired: "key_expired", rank 240, runbook "expiring-credentials" {
        sentence: |numbers| credential("access key", numbers)?,
        remedy: renewal,
        alert: "HoldfastKeyExpired",
    }

    /// Requests with an operator's expired token were rejected within the last 5 minutes.
    TokenExpired: "token_expired", rank 250, runbook "expiring-credentials" {
        sentence: |numbers| credential("the token of operator", numbers)?,
        remedy: renewal,
    }

    /// A node has `store.encryption = "seal"`, and the named node does not.
    EncryptionLapsed: "encryption_lapsed", rank 710, runbook "encryption-lapsed" {
        sentence: |_| "store.encryption is not seal, unlike on other nodes, so messages are stored \
            unencrypted when it leads",
        remedy: |_| plain("seal status"),
        check: "encryption",
    }

    /// The secrets of access keys are stored unencrypted (`held` while no seal key is set).
    KeysUnencrypted: "keys_unencrypted", rank 720, runbook "unencrypted-keys" {
        sentence: |numbers| format!("{} stored unencrypted", amount(numbers.count, "access key")?),
        remedy: rotate_seal_key,
        check: "secrets",
    }

    /// A node cannot read some access keys.
    KeysRejected: "keys_rejected", rank 230, runbook "keys-rejected" {
        sentence: |numbers| format!(
            "rejects {} that it cannot read; restart it with the original HOLDFAST_SEAL_KEY",
            amount(numbers.count, "access key")?
        ),
        remedy: |_| plain("seal status"),
        alert: "HoldfastKeysRejected",
        check: "keys",
    }

    /// A node lacks a seal key that stored secrets need, or that another node uses. Critical if it cannot
    /// serve.
    SealKey: "seal_key", rank 220, runbook "keys-rejected" {
        sentence: |numbers| missing_seal_key(numbers),
        remedy: |_| plain("seal status"),
        alert: "HoldfastKeysRejected",
        check: "keys",
    }

    /// A webhook gets no messages, because the leader lacks the seal key of its secret.
    WebhookLocked: "webhook_locked", rank 260, runbook "seal-key-missing" {
        sentence: |numbers| format!(
            "{} cannot be called without {}; the messages are kept",
            counted(numbers.count?, "webhook"),
            seal_keys_text(&numbers.seal_keys)
        ),
        remedy: |_| plain("seal status"),
        check: "webhooks",
    }

    /// Roles exist, and two nodes have different seal keys.
    SessionsRefused: "sessions_refused", rank 270, runbook "role-sessions-refused" {
        sentence: |_| "its seal key differs from another node's, so role sessions do not work on every node",
        remedy: |_| plain("seal status"),
        alert: "HoldfastSessionsRefused",
        check: "keys",
    }

    /// `roles` or `operators` name an `issuer` that the node does not know. Critical if roles do.
    IssuerMissing: "issuer_missing", rank 280, runbook "issuer-missing" {
        sentence: |numbers| format!(
            "is not configured for issuer {}, which is named by {}",
            numbers.issuer.as_ref()?,
            dependents(numbers)
        ),
        remedy: |_| plain("role issuers"),
        alert: "HoldfastIssuerMissing",
        check: "issuers",
    }

    /// The node's last attempt to fetch the keys of an `issuer` failed. Critical if it has none.
    IssuerFailing: "issuer_failing", rank 290, runbook "issuer-failing" {
        sentence: |numbers| issuer_failing(numbers)?,
        remedy: |_| plain("role issuers"),
        alert: "HoldfastIssuerFailing",
        check: "issuers",
    }

    /// Requests got `RequestExpired` in the last minute.
    ExpiredSignatures: "expired_signatures", rank 370, runbook "clock-skew" {
        sentence: |numbers| format!(
            "{} rejected in the last minute: client and server clocks differ",
            amount(numbers.count, "request")?
        ),
        alert: "HoldfastClockSkew",
        check: "clock",
    }

    /// The certificate in the setting `option` is unusable, or expires within 14 days (or a sixth of its
    /// lifetime, if that is less).
    Certificate: "certificate", rank 400, runbook "certificate" {
        sentence: |numbers| certificate(numbers),
        alert: "HoldfastCertificateStale",
        check: "certificate",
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

fn missing_seal_key(numbers: &Numbers) -> String {
    let keys = (!numbers.seal_keys.is_empty()).then(|| seal_keys_text(&numbers.seal_keys));
    format!("lacks a seal key that is in use{}", clause("; it needs ", keys))
}

fn dependents(numbers: &Numbers) -> String {
    let kinds = [(numbers.roles, "role"), (numbers.operators, "operator")].into_iter();
    let amounts = kinds.filter_map(|(count, noun)| amount(count.filter(|count| *count > 0), noun));
    amounts.collect::<Vec<_>>().join(" and ")
}

fn issuer_failing(numbers: &Numbers) -> Option<Sentence> {
    let problem = format!("cannot fetch the keys of issuer {}", numbers.issuer.as_ref()?);
    Some(match numbers.count? {
        0 => variant("no_keys", problem + ", so it refuses its tokens"),
        _ => (problem + ", and still uses the last ones").into(),
    })
}

fn certificate(numbers: &Numbers) -> Sentence {
    let name = format!("certificate{}", clause(" in ", numbers.option.as_ref()));
    match numbers.seconds_left {
        Some(0) => variant("invalid", format!("the {name} has expired")),
        Some(seconds) => format!("the {name} expires in {}", duration(seconds)).into(),
        None => variant(
            "invalid",
            format!("the new {name} is unusable, so the previous one is still served"),
        ),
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
