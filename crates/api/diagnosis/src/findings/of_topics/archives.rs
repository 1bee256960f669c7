//! Findings about topic archives that are shorter than their retention, and about replays that have failed or have
//! paused their subscriptions.

use admin_model::findings::FindingCode;
use queue_core::{
    ArchiveView, ReplayFailure, ReplayView, TopicReplay, TopicReplayStatus, WEBHOOK_QUEUE_PREFIX,
};
use types::{TopicKey, WallTime};

use crate::findings::finding::{Finding, FindingLevel, FindingSubject, Numbers};

/// Seconds for which an eviction or a failed replay is reported.
const REPORTED_SECONDS: u32 = 86_400;

/// Returns the findings about an archive and its replays. `now` must not be earlier than the time of the view, and
/// `explain` returns the English text for a failure.
pub fn of_archive(
    archive: &ArchiveView,
    explain: fn(ReplayFailure) -> &'static str,
    now: WallTime,
) -> Vec<Finding> {
    let mut findings: Vec<_> = trimmed(archive, now).into_iter().collect();
    for view in archive.replays.values() {
        findings.extend(failed(&archive.topic, view, explain, now));
        findings.extend(paused(&archive.topic, view));
    }
    findings
}

fn trimmed(archive: &ArchiveView, now: WallTime) -> Option<Finding> {
    let evicted_at = archive.last_evicted?;
    let is_short = archive.begins.plus_seconds(archive.retention_seconds) > now;
    if !is_short || !is_recent(evicted_at, now) {
        return None;
    }

    let numbers = Numbers {
        retention_seconds: Some(archive.retention_seconds.into()),
        archived_seconds: Some(now.as_seconds().saturating_sub(archive.begins.as_seconds())),
        ..Numbers::default()
    };

    let kind = (FindingCode::ArchiveTrimmed, FindingLevel::Warning);
    Some(Finding::new(
        kind,
        topic_subject(&archive.topic),
        evicted_at,
        numbers,
    ))
}

fn failed(
    topic: &TopicKey,
    view: &ReplayView,
    explain: fn(ReplayFailure) -> &'static str,
    now: WallTime,
) -> Option<Finding> {
    let replay = &view.replay;
    let TopicReplayStatus::Failed(failure) = replay.status else {
        return None;
    };
    if !is_recent(replay.updated, now) {
        return None;
    }

    let mut finding = stopped(topic, replay, FindingLevel::Warning, replay.updated);
    finding.numbers.last_error = Some(explain(failure).to_owned());
    Some(finding)
}

fn paused(topic: &TopicKey, view: &ReplayView) -> Option<Finding> {
    let replay = &view.replay;
    if !view.is_paused {
        return None;
    }

    // The pause needs no alert while the subscription still gets replayed messages.
    let level = if replay.status == TopicReplayStatus::Running {
        FindingLevel::Held
    } else {
        FindingLevel::Warning
    };
    let end = replay.request.to?;

    let mut finding = stopped(topic, replay, level, end.max(replay.started));
    finding.numbers.paused_since = Some(end.to_rfc3339_millis());
    Some(finding)
}

fn stopped(topic: &TopicKey, replay: &TopicReplay, level: FindingLevel, since: WallTime) -> Finding {
    // The name of a webhook's queue is enough to unsubscribe, so it stays private.
    let is_private = replay.target.as_str().starts_with(WEBHOOK_QUEUE_PREFIX);
    let subject = FindingSubject {
        queue: (!is_private).then(|| replay.target.to_string()),
        ..topic_subject(topic)
    };
    let numbers = Numbers {
        operation: Some(replay.request.id.to_string()),
        ..Numbers::default()
    };

    Finding::new((FindingCode::ReplayStopped, level), subject, since, numbers)
}

fn topic_subject(topic: &TopicKey) -> FindingSubject {
    FindingSubject {
        account: Some(topic.tenant),
        topic: Some(topic.name.to_string()),
        ..FindingSubject::default()
    }
}

fn is_recent(event: WallTime, now: WallTime) -> bool {
    now < event.plus_seconds(REPORTED_SECONDS)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use queue_core::ReplayRequest;
    use types::Sequence;

    use super::*;

    const DAY: u32 = 86_400;
    const START: WallTime = WallTime::from_millis(1_799_139_600_000);

    /// Returns an archive that begins at [`START`].
    fn archive(retention_seconds: u32, last_evicted: Option<WallTime>) -> ArchiveView {
        ArchiveView {
            topic: TopicKey {
                tenant: "200000000001".parse().unwrap(),
                name: "orders".parse().unwrap(),
            },
            retention_seconds,
            begins: START,
            oldest: None,
            newest: None,
            messages: 0,
            bytes: 0,
            has_variants: false,
            has_clock_steps: false,
            evicted: 0,
            last_evicted,
            replays: BTreeMap::new(),
        }
    }

    /// Returns an archive with a replay that has [`START`] as its end point and as the time of its last progress.
    fn with_replay(target: &str, status: TopicReplayStatus, is_paused: bool) -> ArchiveView {
        let replay = TopicReplay {
            request: ReplayRequest {
                to: Some(START),
                ..ReplayRequest::default()
            },
            target: target.parse().unwrap(),
            status,
            range: Sequence(0)..Sequence(0),
            next: Sequence(0),
            withheld: None,
            delivered: 0,
            filtered: 0,
            undeliverable: 0,
            started: START,
            updated: START,
        };
        let view = ReplayView {
            number: 1,
            replay,
            withheld: 0,
            is_target_full: false,
            backlog: None,
            is_waiting: false,
            is_paused,
        };

        ArchiveView {
            replays: BTreeMap::from([(1, view)]),
            ..archive(DAY, None)
        }
    }

    fn after(seconds: u32, archive: &ArchiveView) -> Vec<Finding> {
        of_archive(archive, |_| "the reason", START.plus_seconds(seconds))
    }

    #[test]
    fn a_trimmed_archive_is_reported_until_it_is_whole_or_a_day_has_passed() {
        let short = archive(600, Some(START));
        assert_eq!(after(599, &short)[0].numbers.archived_seconds, Some(599));
        assert!(after(600, &short).is_empty());

        let long = archive(7 * DAY, Some(START));
        assert_eq!(after(DAY - 1, &long).len(), 1);
        assert!(after(DAY, &long).is_empty());
    }

    #[test]
    fn a_young_archive_is_not_trimmed() {
        assert!(after(1, &archive(DAY, None)).is_empty());
    }

    #[test]
    fn a_failed_replay_is_reported_for_a_day() {
        let archive = with_replay(
            "billing",
            TopicReplayStatus::Failed(ReplayFailure::Overtaken),
            false,
        );

        let findings = after(DAY - 1, &archive);
        assert_eq!(findings[0].numbers.last_error.as_deref(), Some("the reason"));
        assert_eq!(findings[0].subject.queue.as_deref(), Some("billing"));
        assert!(after(DAY, &archive).is_empty());
    }

    #[test]
    fn a_pause_is_reported_while_it_lasts_and_warns_once_the_replay_has_ended() {
        let level = |status, is_paused| {
            let findings = after(30 * DAY, &with_replay("billing", status, is_paused));
            findings.first().map(|finding| finding.level)
        };

        assert_eq!(level(TopicReplayStatus::Running, true), Some(FindingLevel::Held));
        assert_eq!(
            level(TopicReplayStatus::Completed, true),
            Some(FindingLevel::Warning)
        );
        assert_eq!(level(TopicReplayStatus::Completed, false), None);
    }

    #[test]
    fn the_queue_of_a_webhook_is_not_named() {
        let target = format!("{WEBHOOK_QUEUE_PREFIX}secret");
        let archive = with_replay(&target, TopicReplayStatus::Completed, true);

        assert_eq!(after(0, &archive)[0].subject.queue, None);
    }
}
