//! The words for the server's findings and for the outlook of a queue. `status`, `top` and `doctor` all use these.

use serde_json::Value;

use crate::connection::operator::{Operator, items, text};
use crate::display::output::counted;
use crate::display::quantity::{grouped, size};
use crate::display::table::table;
use crate::invocation::failure::{Failure, Kind};

/// Returns the server's list of findings; null if an older server has none.
pub(crate) fn ask(operator: &Operator) -> Result<Value, Failure> {
    match operator.get("/findings") {
        Err(failure) if failure.kind == Kind::NotFound => Ok(Value::Null),
        answered => answered,
    }
}

/// Returns a table of the findings in a list, with an empty line after it; nothing if there are none.
pub(crate) fn lines(list: &Value) -> String {
    let row = |finding: &Value| {
        let age = duration(finding["age_seconds"].as_u64().unwrap_or_default());
        [text(finding, "level"), age, sentence(finding)]
    };
    let rows = Vec::from_iter(items(list, "findings").map(row));
    match rows.is_empty() {
        true => String::new(),
        false => table(["LEVEL", "FOR", "FINDING"], &rows) + "\n",
    }
}

/// Says what a finding is about, and what is wrong there.
pub(crate) fn sentence(finding: &Value) -> String {
    let others = match finding["total"].as_u64() {
        Some(total @ 2..) => format!(" (and {} more like it)", grouped(total - 1)),
        Some(_) | None => String::new(),
    };
    let trouble = of_account(finding)
        .or_else(|| of_node(finding))
        .or_else(|| of_redis(finding));
    // A later server may have more codes.
    let trouble = trouble.unwrap_or_else(|| text(finding, "code").replace('_', " "));
    format!("{}: {trouble}{others}", subject(&finding["subject"]))
}

/// Returns the outlook of a queue in a few words.
pub(crate) fn outlook(queue: &Value) -> String {
    let outlook = &queue["outlook"];
    match outlook["state"].as_str() {
        None if queue["state"] == "paused" => "paused".to_owned(),
        None => "-".to_owned(),
        Some("unread") => "nobody receives".to_owned(),
        Some("undeleted") => "nobody deletes".to_owned(),
        Some("growing") if let Some(rate) = outlook["per_minute"].as_f64() => {
            format!("grows by {rate:.0}/min")
        }
        Some("draining") if let Some(seconds) = whole(&outlook["seconds"]) => {
            format!("empty in {}", duration(seconds))
        }
        Some(state) => state.replace('_', " "),
    }
}

fn subject(subject: &Value) -> String {
    if let Some(shard) = subject["shard"].as_str() {
        return format!("shard {shard}");
    }
    if let Some(partition) = subject["partition"]
        .as_u64()
        .filter(|_| subject["account"].is_null())
    {
        return format!("partition {partition}");
    }
    let named = |field: &str| subject[field].as_str();
    let account = named("tenant").or(named("account"));
    match (named("queue"), named("topic"), account, named("node")) {
        (Some(queue), _, Some(account), _) => format!("queue {queue} of account {account}"),
        (_, Some(topic), Some(account), _) => format!("topic {topic} of account {account}"),
        (_, _, Some(account), _) => format!("account {account}"),
        (_, _, None, Some(node)) => format!("node {node}"),
        (_, _, None, None) => "server".to_owned(),
    }
}

fn of_account(finding: &Value) -> Option<String> {
    let number = |name: &str| whole(&finding[name]);
    let some = |name: &str, noun: &str| Some(counted(grouped(number(name)?), noun));
    Some(match finding["code"].as_str()? {
        "paused" => format!("delivery is paused, with {} waiting", some("visible", "message")?),
        "new_dead_letters" => {
            let source = finding["source"].as_str();
            let source = source.map_or_else(String::new, |source| format!(" from {source}"));
            format!(
                "{} arrived{source} within 10 minutes",
                some("count", "dead letter")?
            )
        }
        "unread" => {
            let expiry = number("first_expires_in_seconds").map(duration);
            let expiry = expiry.map_or_else(String::new, |time| format!("; the first expires in {time}"));
            format!(
                "nobody receives, with {} waiting{expiry}",
                some("visible", "message")?
            )
        }
        "undeleted" => "messages are received, but none is deleted".to_owned(),
        "growing" => format!(
            "consumers fall behind, with {} waiting and {} more each minute",
            some("visible", "message")?,
            grouped(number("per_minute")?)
        ),
        "quarantine" => format!("{} in quarantine", some("count", "job")?),
        "blocked_submissions" => format!(
            "{} ran nothing: a quarantined job holds the unique key",
            some("count", "submission")?
        ),
        "webhook_failing" => {
            let cause = match finding["cause"].as_str()? {
                "rejected" => "the endpoint answers with an error",
                "timeout" => "the endpoint does not answer in time",
                "blocked" => "the address is not public",
                _ => "the endpoint cannot be reached",
            };
            format!("{} to a webhook failed: {cause}", some("count", "request")?)
        }
        "account_limit" => {
            let (used, max) = (number("used")?, number("max")?);
            match finding["limit"].as_str()? {
                "bytes" => format!("has {} of at most {}", size(used), size(max)),
                "in_flight" => format!(
                    "has {} of at most {} messages in flight",
                    grouped(used),
                    grouped(max)
                ),
                limit => format!("has {} of at most {} {limit}", grouped(used), grouped(max)),
            }
        }
        "throttled" if let Some(resource) = finding["resource"].as_str() => {
            let remedy = [("option", ""), ("client_option", " of one client")]
                .iter()
                .filter_map(|(field, of)| {
                    Some(format!("; {} raises the limit{of}", finding[field].as_str()?))
                })
                .collect::<Vec<_>>()
                .concat();
            format!(
                "the resource {resource} refused {} within a minute{remedy}",
                some("refusals", "request")?
            )
        }
        "throttled" => format!("its limits refuse {} a second", some("count", "request")?),
        _ => return None,
    })
}

fn of_node(finding: &Value) -> Option<String> {
    let number = |name: &str| whole(&finding[name]);
    let (level, left) = (finding["level"].as_str()?, number("seconds_left"));
    Some(match finding["code"].as_str()? {
        "disk_full" if level == "critical" => "storage is full, and sends are refused".to_owned(),
        "disk_full" => "the disk is full; the other nodes still take messages".to_owned(),
        "disk_low" => {
            let free = size(number("free_bytes")?);
            match left.map(duration) {
                Some(time) => format!("{free} are free, enough for {time} at this pace"),
                None => format!("{free} are free, and the sends of an account are refused"),
            }
        }
        "slow_disk" => match number("sync_millis") {
            Some(millis) => format!("a write takes {millis} ms on average"),
            None => "a write has not finished for 3 s or more".to_owned(),
        },
        "memory_low" => format!(
            "uses {} of its {} of memory",
            size(number("used")?),
            size(number("max")?)
        ),
        "no_leader" => "has no leader, and refuses requests".to_owned(),
        "node_down" if level == "held" => "is drained, and serves no requests".to_owned(),
        "node_down" => "serves no requests".to_owned(),
        "node_behind" => "is catching up".to_owned(),
        "no_vote" if finding["subject"]["node"].is_null() => {
            "only one node has a vote: the other seeds have not joined".to_owned()
        }
        "no_vote" => {
            "has no vote, so it does not protect the cluster from the loss of another node".to_owned()
        }
        "backup_overdue" => match number("backup_age_seconds") {
            Some(seconds) => format!("a backup is overdue: the last one was {} ago", duration(seconds)),
            None => "a backup is overdue: none has been reported".to_owned(),
        },
        "partition_unavailable" => "is unavailable, and requests of its accounts are refused".to_owned(),
        "redis_down" => "cannot use Redis; do not restart it".to_owned(),
        "seal_key" => "lacks a seal key that is in use: see `holdfast seal status`".to_owned(),
        "certificate" => {
            let setting = finding["option"].as_str().map(|option| format!(" ({option})"));
            let trouble = match left {
                Some(0) => "the certificate has expired".to_owned(),
                Some(seconds) => format!("the certificate expires in {}", duration(seconds)),
                None => "the certificate files are unusable, and the previous certificate is still served"
                    .to_owned(),
            };
            trouble + &setting.unwrap_or_default()
        }
        _ => return None,
    })
}

fn of_redis(finding: &Value) -> Option<String> {
    Some(match finding["code"].as_str()? {
        "entries_dropped" => {
            let file = finding["file"].as_str();
            format!(
                "dropped {} of its log entries, which Redis had lost and which may have been acknowledged; {}",
                grouped(finding["count"].as_u64()?),
                file.map_or_else(
                    || "they could not be saved".to_owned(),
                    |file| format!("see {file}")
                )
            )
        }
        "no_majority" => "writes are acknowledged by fewer than a majority of its copies".to_owned(),
        "no_witnesses" => {
            "no Sentinel or Cluster can confirm its primary, so a network split can lose writes".to_owned()
        }
        "replicas_below_majority" => {
            "redis.replicas is too low for a majority of its copies, so a network split can lose writes"
                .to_owned()
        }
        "second_copy" => format!(
            "has a second copy in partition {}, which is not served",
            finding["subject"]["partition"].as_u64()?
        ),
        "orphan_log" => format!(
            "Redis has {} of no partition, whose accounts are not served (tags: {})",
            counted(finding["count"].as_u64()?, "log"),
            Vec::from_iter(items(finding, "tags").map(Value::to_string)).join(", ")
        ),
        "clock_skew" => {
            let ahead = finding["ahead_seconds"].as_i64()?;
            let side = if ahead > 0 { "ahead of" } else { "behind" };
            format!(
                "its clock is {} {side} the date of the deployment",
                duration(ahead.unsigned_abs())
            )
        }
        _ => return None,
    })
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "these numbers are not negative, and only shown"
)]
fn whole(number: &Value) -> Option<u64> {
    number.as_f64().map(|number| number.round() as u64)
}

fn duration(seconds: u64) -> String {
    let (minutes, hours) = (seconds / 60, seconds / 3_600);
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3_600 => format!("{minutes} min"),
        3_600..36_000 if !minutes.is_multiple_of(60) => format!("{hours} h {} min", minutes % 60),
        3_600..172_800 => format!("{hours} h"),
        _ => format!("{} days", hours / 24),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sentence_names_the_subject_and_leaves_out_what_is_unknown() {
        let queue = json!({ "account": "200000000001", "tenant": "shop", "queue": "invoices" });
        for (finding, expected) in [
            (
                json!({ "code": "unread", "subject": queue, "visible": 18_402, "first_expires_in_seconds": 6_358, "total": 1 }),
                "queue invoices of account shop: nobody receives, with 18,402 messages waiting; the first expires in 1 h 45 min",
            ),
            (
                json!({ "code": "new_dead_letters", "subject": queue, "count": 1, "total": 4 }),
                "queue invoices of account shop: 1 dead letter arrived within 10 minutes (and 3 more like it)",
            ),
            (
                json!({ "code": "disk_low", "level": "warning", "subject": { "node": "n3:7901" }, "free_bytes": 1 << 30, "seconds_left": 32_400 }),
                "node n3:7901: 1.0 GiB are free, enough for 9 h at this pace",
            ),
            (
                json!({ "code": "throttled", "resource": "streams", "refusals": 1 }),
                "server: the resource streams refused 1 request within a minute",
            ),
            (
                json!({ "code": "of_a_later_server", "level": "warning" }),
                "server: of a later server",
            ),
        ] {
            assert_eq!(sentence(&finding), expected);
        }
    }

    #[test]
    fn an_outlook_has_words_also_from_an_older_server() {
        for (queue, expected) in [
            (json!({ "state": "ok" }), "-"),
            (json!({ "state": "paused" }), "paused"),
            (json!({ "outlook": { "state": "keeps_up" } }), "keeps up"),
            (
                json!({ "outlook": { "state": "growing", "per_minute": 11.6 } }),
                "grows by 12/min",
            ),
            (
                json!({ "outlook": { "state": "draining", "seconds": 250 } }),
                "empty in 4 min",
            ),
        ] {
            assert_eq!(outlook(&queue), expected);
        }
    }
}
