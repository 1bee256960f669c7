//! The suggested command for each finding.
//!
//! Operators paste these commands in a hurry, so no command deletes or moves messages, or contains a placeholder.

use super::code::FindingCode as Code;
use super::credential::ExpiringCredential;
use super::list::{Finding, FindingLevel};

/// Minimum lifetime of a renewed credential. A new key must outlive the default grace period of the old key.
const LIFETIME_DAYS_MIN: u64 = 2;
/// Maximum credential lifetime that the server accepts.
const LIFETIME_DAYS_MAX: u64 = 3_650;

/// Returns the command that fixes a finding or shows its cause, or `None` if only the runbook helps.
pub fn remedy(finding: &Finding) -> Option<String> {
    let subject = &finding.subject;
    let [queue, topic] = [&subject.queue, &subject.topic].map(Option::as_deref);
    let account = subject.account_name();
    let on = |verb, name: Option<&str>| Some(command(verb, &[name?], Some(account?)));
    let plain = |verb| Some(command(verb, &[], None));

    match finding.known_code() {
        Code::Paused => on("queue resume", queue),
        Code::Unread | Code::Growing | Code::Expiring | Code::MessagesExpired => on("queue show", queue),
        Code::Stalled => list_jobs_or_show_queue(finding),
        Code::Undeleted | Code::NewDeadLetters | Code::DeadLetters => on("peek", queue),
        Code::Retrying | Code::Unsupported | Code::CrashLoop | Code::PathChanged => list_jobs(finding),
        Code::GroupBlocked => show_head(finding),
        Code::Quarantine | Code::BlockedSubmissions => on("jobs quarantine", queue),
        Code::RunsSkipped => on("schedule list", queue),
        Code::MissingQueue => on("queue create", queue).or_else(|| on("sub list", topic)),
        Code::SubscriptionBlocked | Code::DeliveriesDropped | Code::WebhookFailing => on("sub list", topic),
        Code::RestorePaused => Some(resume_restore(finding)),
        Code::ReplayStopped => show_operation(finding),
        Code::AccountSuspended => Some(command("tenant resume", &[account?], None)),
        Code::AccountLimit | Code::Throttled => Some(show_account_or_list(finding)),
        Code::MemoryLow | Code::ArchiveTrimmed | Code::QueuesUnwatched => plain("tenant list"),
        Code::ScheduleRefused => plain("schedule list"),
        Code::Overloaded => plain("top --count 1"),
        Code::DiskFull | Code::DiskLow => plain("top --sort bytes --count 1"),
        Code::MessagesRemoved => plain("audit"),
        Code::SealKey | Code::KeysRejected | Code::SessionsRefused => plain("seal status"),
        Code::WebhookLocked | Code::EncryptionLapsed => plain("seal status"),
        Code::KeyExpiring | Code::KeyExpired | Code::TokenExpiring | Code::TokenExpired => renewal(finding),
        Code::IssuerMissing | Code::IssuerFailing => plain("role issuers"),
        // At the level `held`, there is no seal key to rotate to.
        Code::KeysUnencrypted if finding.level == FindingLevel::Held => None,
        Code::KeysUnencrypted => plain("seal rotate"),
        Code::PartitionUnavailable | Code::SecondCopy | Code::OrphanLog => plain("partition list"),
        Code::RedisDown
        | Code::NoMajority
        | Code::NoReplica
        | Code::NoWitnesses
        | Code::ReplicasBelowMajority => plain("redis status"),
        Code::WeakDurability if subject.shard.is_some() => plain("redis status"),
        Code::NoLeader
        | Code::EntriesDropped
        | Code::ContentsDamaged
        | Code::ContentsLost
        | Code::ClockSkew
        | Code::LastGoodCopy
        | Code::TwoClusters
        | Code::NodeIsClone
        | Code::CloneRefused
        | Code::SlowDisk
        | Code::SlowLink
        | Code::NodeDown
        | Code::NodeRemoved
        | Code::NodeBehind
        | Code::NoVote
        | Code::FrequentElections
        | Code::ServerErrors
        | Code::ExpiredSignatures
        | Code::Incomplete
        | Code::BackupOverdue
        | Code::Certificate
        | Code::JobsForgotten
        | Code::PublicUrlMissing
        | Code::LinksInsecure
        | Code::WeakDurability
        | Code::WritesLost
        | Code::Unknown => None,
    }
}

/// Returns the command that resumes a restore. The command names an account only if that account alone was restored.
fn resume_restore(finding: &Finding) -> String {
    let is_of_one_account = finding.numbers.backup.is_none() && finding.total <= 1;
    let only = match finding.subject.account.as_deref() {
        Some(account) if is_of_one_account => option("account", account),
        Some(_) | None => String::new(),
    };
    command(&format!("restore --resume{only}"), &[], None)
}

/// Returns the command that shows a managed account, or else lists all accounts.
fn show_account_or_list(finding: &Finding) -> String {
    match finding.subject.tenant.as_deref() {
        Some(name) => command("tenant show", &[name], None),
        None => command("tenant list", &[], None),
    }
}

fn show_operation(finding: &Finding) -> Option<String> {
    let id = finding.numbers.operation.as_deref()?;
    Some(command("ops show", &[id], None))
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

/// Returns the command that shows the first message of a blocked group.
fn show_head(finding: &Finding) -> Option<String> {
    let Finding { subject, numbers, .. } = finding;
    if numbers.job_state.is_some() {
        return list_jobs(finding);
    }

    let names = [subject.queue.as_deref()?, &numbers.sequence?.to_string()];
    Some(command("messages show", &names, subject.account_name()))
}

fn list_jobs_or_show_queue(finding: &Finding) -> Option<String> {
    let Finding { subject, numbers, .. } = finding;
    match numbers.job_state {
        Some(_) => list_jobs(finding),
        None => Some(command(
            "queue show",
            &[subject.queue.as_deref()?],
            Some(subject.account_name()?),
        )),
    }
}

/// Returns the command that lists the jobs of a finding.
fn list_jobs(finding: &Finding) -> Option<String> {
    let Finding { subject, numbers, .. } = finding;
    let filters = [
        ("state", &numbers.job_state),
        ("kind", &numbers.kind),
        ("code", &numbers.error_code),
    ];

    let options: String = filters
        .into_iter()
        .filter_map(|(name, value)| Some(option(name, value.as_deref()?)))
        .collect();

    Some(command(
        &format!("jobs list{options}"),
        &[subject.queue.as_deref()?],
        Some(subject.account_name()?),
    ))
}

/// Formats an option as ` --name value`, or as ` --name=value` if the value starts with a hyphen and would be parsed as
/// another option.
fn option(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!(" --{name}{separator}{}", quote(value))
}

/// Formats a `holdfast` command line from a verb, positional arguments and an optional account.
fn command(verb: &str, names: &[&str], account: Option<&str>) -> String {
    let tenant = account.map_or_else(String::new, |account| option("tenant", account));
    let arguments: String = names.iter().map(|name| format!(" {}", quote(name))).collect();

    // A queue name may start with a hyphen, so `--` keeps the name from being parsed as an option.
    if names.iter().any(|name| name.starts_with('-')) {
        format!("holdfast {verb}{tenant} --{arguments}")
    } else {
        format!("holdfast {verb}{arguments}{tenant}")
    }
}

/// Quotes a word for a POSIX shell, if the word needs quoting.
fn quote(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./:".contains(letter);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_and_an_error_code_stay_values() {
        let mut finding = Finding {
            code: "retrying".to_owned(),
            ..Finding::default()
        };
        finding.subject.queue = Some("-q".to_owned());
        finding.subject.tenant = Some("shop".to_owned());
        finding.numbers.kind = Some("a b".to_owned());
        finding.numbers.error_code = Some("-32601".to_owned());
        assert_eq!(
            remedy(&finding).unwrap(),
            "holdfast jobs list --kind 'a b' --code=-32601 --tenant shop -- -q"
        );
    }

    #[test]
    fn a_name_stays_one_argument() {
        for (name, expected) in [
            ("a.fifo", "holdfast peek a.fifo --tenant shop"),
            ("--help", "holdfast peek --tenant shop -- --help"),
            ("it's $x", r"holdfast peek 'it'\''s $x' --tenant shop"),
        ] {
            assert_eq!(command("peek", &[name], Some("shop")), expected);
        }
    }
}
