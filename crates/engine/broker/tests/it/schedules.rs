//! The owner's work for schedules, driven turn by turn with manual clocks.

use std::sync::Arc;
use std::time::Duration;

use broker::{
    ClockSample, Input, JobCount, Limits, Owner, ReadRequest, Reply, Request, Turn, decode_reply,
    decode_request, encode_reply, encode_request, recover,
};
use job_core::{Extras, MissedTicks, NewJob, Overlap, Rule, Spec, SubmissionSource, Timing, Word};
use queue_core::{
    AttributeChange, Command, Content, EnqueueEntry, Entry, JobCall, JobChange, JobTemplate, LEVEL,
    LossCause, OperatorChange, OverdueTick, QueueError, Quotas, Schedule, ScheduleChange, ScheduleDefinition,
    ScheduleError, ScheduleStep,
};
use types::{LogIndex, MessageId, QueueKey, TenantId, WallTime};

use crate::forwarded::fixture;
use crate::requests::{create, entry, key, receive, send};

/// 2026-01-01T00:00:00Z, in seconds.
const START: i64 = 1_767_225_600;
const YEAR: i64 = 365 * 24 * 3_600;

pub(crate) fn definition(rule: Rule, missed: MissedTicks) -> ScheduleDefinition {
    let content = Content {
        message_id: MessageId::from_random([1; 16]),
        body_md5: [2; 16],
        sender: "",
        group: None,
        deduplication_id: None,
        trace_header: None,
        attributes: Vec::new(),
        body: "{}",
    };

    let spec = Spec {
        id: "any".parse().unwrap(),
        kind: None,
        payload_version: 1,
        digest: [3; 8],
        run_at: None,
    };
    let job = NewJob {
        spec,
        source: None,
        created: None,
        max_attempts: None,
        via: SubmissionSource::Call,
        extras: Extras::default(),
    };

    let entry = EnqueueEntry {
        content: content.encode().into(),
        job: Some(Box::new(job)),
        ..entry("")
    };
    ScheduleDefinition {
        timing: Timing {
            rule,
            timezone: "UTC".into(),
        },
        missed,
        overlap: Overlap::Allow,
        paused: None,
        job: JobTemplate::from_entry(&entry).unwrap(),
    }
}

fn change(key: QueueKey, name: &str, step: ScheduleStep) -> Request {
    let name = name.parse().unwrap();
    let change = Box::new(ScheduleChange { name, step });
    Request::write(key, |queue| Command::Schedule { queue, change })
}

fn put(name: &str, definition: ScheduleDefinition) -> Request {
    change(key("q"), name, ScheduleStep::Put(Arc::new(definition)))
}

fn read_overdue_ticks() -> Request {
    Request::Read(ReadRequest::OverdueTicks {
        key: key("q"),
        names: vec![Word::known("s")],
    })
}

/// An owner with the queue `q`, and its log.
struct TestOwner {
    owner: Owner<()>,
    log: Vec<Vec<u8>>,
    monotonic: Duration,
    /// Wall-clock time at monotonic zero, in seconds.
    base: i64,
    turn: Turn<()>,
    /// Ids of the jobs that were committed since the last call of `pass`.
    ticks: Vec<String>,
}

impl TestOwner {
    fn new() -> Self {
        let now = ClockSample {
            monotonic: Duration::ZERO,
            wall: WallTime::default(),
        };
        let mut played = Self {
            owner: Owner::new(recover(), Limits::RELAXED, now),
            log: Vec::new(),
            monotonic: Duration::ZERO,
            base: START,
            turn: Turn::default(),
            ticks: Vec::new(),
        };

        played.ask(Request::Internal(Command::RaiseLevel { level: LEVEL }));
        played.ask(create("q", &[]));
        played
    }

    /// Creates an owner with the schedule `s`, which ticks every minute.
    fn minutely(missed: MissedTicks) -> Self {
        let mut played = Self::new();
        played.ask(put("s", definition(Rule::Cron("* * * * *".into()), missed)));
        played
    }

    fn now(&self) -> ClockSample {
        let millis = self.base as u64 * 1_000 + self.monotonic.as_millis() as u64;
        ClockSample {
            monotonic: self.monotonic,
            wall: WallTime::from_millis(millis),
        }
    }

    /// Makes a batch, and returns the batch's entry.
    fn propose(&mut self, requests: Vec<Request>) -> Option<Vec<u8>> {
        let inputs = requests.into_iter().map(|request| Input {
            request,
            reply: Some(()),
        });
        let now = self.now();
        let mut entry = Vec::new();
        let is_batch = self
            .owner
            .step(now, &mut inputs.collect(), &mut entry, &mut self.turn);
        is_batch.then_some(entry)
    }

    /// Runs one turn, and returns the committed commands.
    fn step(&mut self, requests: Vec<Request>) -> Vec<Command> {
        let Some(entry) = self.propose(requests) else {
            return Vec::new();
        };

        let commands = Entry::decode(&entry).unwrap().commands;
        self.log.push(entry);
        let index = LogIndex(self.log.len() as u64);
        let now = self.now();
        self.owner.commit(index, None, now, &mut self.turn);

        for command in &commands {
            if let Command::Enqueue { queue, entries } = command
                && let Some(job) = &entries[0].job
                && self.owner.partition().job(*queue, &job.spec.id).is_some()
            {
                self.ticks.push(job.spec.id.to_string());
            }
        }
        commands
    }

    fn settle(&mut self) {
        for _ in 0..5_000 {
            self.step(Vec::new());
            if self.owner.next_wake().is_none_or(|at| at > self.monotonic) {
                return;
            }
        }
        panic!("the owner never comes to rest");
    }

    fn ask(&mut self, request: Request) -> Reply {
        self.step(vec![request]);
        self.settle();
        self.turn.replies.pop().unwrap().1
    }

    /// Advances the time, and runs a turn at each wake-up that the owner requests. Returns the ticks since the last
    /// call, without the date.
    fn pass(&mut self, seconds: u64) -> Vec<String> {
        let until = self.monotonic + Duration::from_secs(seconds);
        self.settle();
        while let Some(at) = self.owner.next_wake().filter(|at| *at <= until) {
            self.monotonic = at;
            self.settle();
        }
        self.monotonic = until;
        let short = |id: String| id.replace("s-20260101T", "");
        self.ticks.drain(..).map(short).collect()
    }

    /// Replaces the owner with a new leader on the same log.
    fn fail_over(&mut self) {
        let now = self.now();
        self.owner = Owner::new(recover(), Limits::RELAXED, now);
        self.owner.suspend();
        for (index, entry) in (1..).zip(&self.log) {
            self.owner
                .commit_foreign(LogIndex(index), entry, None, now, &mut self.turn)
                .unwrap();
        }
        self.owner.lead();
    }

    fn counted(&self, outcome: &str) -> u64 {
        let count = |count: &JobCount| {
            if let JobCount::Ticks(of, ticks) = count {
                u64::from(*of == outcome) * ticks
            } else {
                0
            }
        };
        self.turn.jobs.iter().map(count).sum()
    }

    /// Returns the first schedule.
    fn schedule(&self) -> Schedule {
        self.owner
            .partition()
            .schedules_after(None)
            .next()
            .unwrap()
            .clone()
    }

    fn operate(&mut self, change: OperatorChange) {
        assert_eq!(self.ask(Request::operate(change)), Reply::Done);
    }

    /// Creates an owner whose quota has rejected the first three ticks of the schedule `s`.
    fn overdue() -> Self {
        let mut played = Self::minutely(MissedTicks::Latest);
        played.operate(OperatorChange::CreateTenant {
            tenant: TenantId::DEV,
            name: "dev".into(),
        });
        played.limit_messages(Some(0));
        assert!(played.pass(200).is_empty());
        played
    }

    fn limit_messages(&mut self, messages_max: Option<u64>) {
        self.operate(OperatorChange::SetQuotas {
            tenant: TenantId::DEV,
            quotas: Quotas {
                messages_max,
                ..Quotas::default()
            },
        });
    }

    fn overdue_tick(&mut self) -> Option<OverdueTick> {
        let reply = self.ask(read_overdue_ticks());
        let Reply::OverdueTicks(mut ticks) = reply else {
            panic!("{reply:?}")
        };
        ticks.pop()
    }
}

#[test]
fn a_tick_comes_on_time_and_a_waiting_receive_takes_it_in_the_same_entry() {
    let mut played = TestOwner::minutely(MissedTicks::Latest);
    assert_eq!(played.owner.next_wake(), Some(Duration::from_secs(60)));
    assert!(played.pass(59).is_empty());

    played.step(vec![Request::Receive(receive(1, "q", 20))]);
    played.monotonic += Duration::from_secs(1);
    let commands = played.step(Vec::new());
    assert!(
        matches!(commands[..], [Command::Enqueue { .. }, Command::Receive { .. }]),
        "{commands:?}"
    );
    assert_eq!(played.pass(120), ["000100Z", "000200Z", "000300Z"]);
    assert_eq!(played.counted("submitted"), 3);
}

#[test]
fn a_tick_whose_outcome_was_unknown_runs_once_also_after_a_purge() {
    for is_committed in [false, true] {
        let mut played = TestOwner::minutely(MissedTicks::All);

        played.monotonic += Duration::from_secs(60);
        let first = played.propose(Vec::new()).unwrap();
        played.owner.abandon(&Reply::Unknown, &mut played.turn);
        played.log.extend(is_committed.then(|| first.clone()));

        played.fail_over();
        assert_eq!(played.pass(0).len(), usize::from(!is_committed));

        played.ask(Request::purge_queue(key("q")));
        // The same command commits again, and the next leader's clock is behind.
        played.log.push(first);
        played.base -= 30;
        played.fail_over();
        assert_eq!(played.owner.partition().usage(TenantId::DEV).messages, 0);
        assert_eq!(played.pass(90), ["000200Z"]);
    }
}

#[test]
fn an_entry_that_the_journal_refuses_is_tried_again_after_a_wait() {
    let mut played = TestOwner::minutely(MissedTicks::All);
    played.monotonic += Duration::from_secs(60);
    played.propose(Vec::new()).unwrap();
    played.owner.abandon(&Reply::NotTaken, &mut played.turn);
    assert_eq!(played.owner.next_wake(), Some(Duration::from_secs(61)));
    assert_eq!(played.pass(1), ["000100Z"]);
}

#[test]
fn ticks_that_are_refused_stay_due_and_do_not_spin() {
    let tenant = TenantId::DEV;
    let suspend = |is_suspended| OperatorChange::SuspendTenant { tenant, is_suspended };
    let limit = |messages_max, bytes_max| OperatorChange::SetQuotas {
        tenant,
        quotas: Quotas {
            messages_max,
            bytes_max,
            ..Quotas::default()
        },
    };

    for (refuse, allow) in [
        (suspend(true), suspend(false)),
        (limit(Some(0), None), limit(None, None)),
        (limit(None, Some(1)), limit(None, None)),
    ] {
        let mut played = TestOwner::minutely(MissedTicks::All);
        played.operate(OperatorChange::CreateTenant {
            tenant,
            name: "dev".into(),
        });

        played.operate(refuse);
        assert!(played.pass(200).is_empty());
        // The attempts run after 0, 1, 3, 7, 15, 31, 63 and 123 seconds.
        assert_eq!(played.counted("refused"), 8);

        played.operate(allow);
        assert_eq!(played.pass(60), ["000100Z", "000200Z", "000300Z", "000400Z"]);
    }
}

#[test]
fn a_rejected_tick_is_shown_with_its_time_and_cause_until_it_runs() {
    let mut played = TestOwner::overdue();
    let tick = played.overdue_tick().unwrap();
    assert_eq!(tick.at, Some(WallTime::from_millis((START as u64 + 60) * 1_000)));
    assert!(tick.cause.contains("limit of messages"), "{}", tick.cause);

    played.fail_over();
    played.settle();
    assert_eq!(played.overdue_tick(), Some(tick));

    played.limit_messages(None);
    assert_eq!(played.pass(30), ["000300Z"]);
    assert_eq!(played.overdue_tick(), None);
}

#[test]
fn overdue_ticks_that_a_change_drops_are_counted_as_missed() {
    let hourly = definition(Rule::Every(3_600), MissedTicks::Latest);
    let paused = ScheduleDefinition {
        paused: Some(true),
        ..definition(Rule::Cron("* * * * *".into()), MissedTicks::Latest)
    };

    for request in [
        put("s", hourly),
        put("s", paused),
        change(key("q"), "s", ScheduleStep::Pause),
    ] {
        let mut played = TestOwner::overdue();
        played.ask(request);

        assert_eq!(played.schedule().skipped, 3);
        assert_eq!(played.owner.partition().losses().total(LossCause::TickMissed), 3);
        assert_eq!(played.counted("missed"), 3);
        assert_eq!(played.overdue_tick(), None);
    }
}

#[test]
fn a_change_that_keeps_the_timing_or_is_rejected_leaves_a_tick_overdue() {
    let same_timing = definition(Rule::Cron("* * * * *".into()), MissedTicks::All);
    let mut too_long = definition(Rule::Every(3_600), MissedTicks::Latest);
    too_long.job.body = "x".repeat(2_000).into();

    for new in [same_timing, too_long] {
        let mut played = TestOwner::overdue();
        let attributes = vec![AttributeChange::MaximumMessageSize(1_024)];
        played.ask(Request::write(key("q"), |queue| Command::SetQueueAttributes {
            queue,
            attributes,
        }));
        played.ask(put("s", new));

        assert_eq!(played.schedule().skipped, 0);
        assert!(played.overdue_tick().is_some());
    }
}

#[test]
fn the_request_and_the_reply_about_overdue_ticks_keep_their_bytes() {
    let request = read_overdue_ticks();
    let reply = Reply::OverdueTicks(vec![OverdueTick {
        name: Word::known("s"),
        at: Some(WallTime::from_millis(60_000)),
        cause: "full".to_owned(),
    }]);

    let encoded = [encode_request(&request), encode_reply(&reply)];
    assert_eq!(decode_request(&encoded[0]), Ok(request));
    assert_eq!(decode_reply(&encoded[1]), Ok(reply));

    let written = format!("{:02x?}\n{:02x?}\n", encoded[0], encoded[1]);
    assert_eq!(written, fixture("forward-overdue-ticks.txt", &written));
}

#[test]
fn a_zone_that_the_leader_does_not_know_holds_up_only_its_schedule() {
    let mut played = TestOwner::minutely(MissedTicks::All);
    let mut unknown = definition(Rule::Cron("* * * * *".into()), MissedTicks::All);
    unknown.timing.timezone = "Mars/Olympus".into();
    played.ask(put("t", unknown));
    assert_eq!(played.pass(60), ["000100Z"]);
    assert_eq!(played.counted("refused"), 6);
}

#[test]
fn a_tick_is_left_out_while_the_last_job_has_not_ended() {
    let mut played = TestOwner::new();
    let overlap = Overlap::Skip;
    played.ask(put(
        "s",
        ScheduleDefinition {
            overlap,
            ..definition(Rule::Every(60), MissedTicks::All)
        },
    ));

    assert_eq!(played.pass(190), ["000100Z"]);
    assert_eq!(played.counted("overlap"), 2);

    let call = Box::new(JobCall {
        id: "s-20260101T000100Z".parse().unwrap(),
        step: JobChange::Cancel { is_forced: true },
    });
    played.ask(Request::write(key("q"), |queue| Command::Job { queue, call }));
    assert_eq!(played.pass(60), ["000400Z"]);
}

#[test]
fn a_tick_is_skipped_during_a_long_run_even_if_a_later_job_has_ended() {
    let mut played = TestOwner::new();
    let skipping = ScheduleDefinition {
        overlap: Overlap::Skip,
        ..definition(Rule::Every(60), MissedTicks::All)
    };
    played.ask(put("s", skipping));
    assert_eq!(played.pass(70), ["000100Z"]);

    let id = "by-hand".parse().unwrap();
    let entries = vec![
        played
            .schedule()
            .submission(&key("q"), id, SubmissionSource::Call),
    ];
    played.ask(Request::write(key("q"), |queue| Command::Enqueue {
        queue,
        entries,
    }));

    let call = Box::new(JobCall {
        id: "by-hand".parse().unwrap(),
        step: JobChange::Cancel { is_forced: true },
    });
    played.ask(Request::write(key("q"), |queue| Command::Job { queue, call }));
    assert_eq!(played.pass(60), ["by-hand"]);

    played.fail_over();
    assert!(played.pass(60).is_empty());
    assert_eq!(played.counted("overlap"), 2);
}

#[test]
fn a_pause_is_not_caught_up_and_a_deleted_schedule_wakes_nobody() {
    let mut played = TestOwner::minutely(MissedTicks::All);
    played.ask(change(key("q"), "s", ScheduleStep::Pause));
    assert_eq!(played.owner.next_wake(), None);
    assert!(played.pass(150).is_empty());

    played.ask(change(key("q"), "s", ScheduleStep::Resume));
    assert_eq!(played.pass(60), ["000300Z"]);

    played.ask(Request::write(key("q"), |queue| Command::DeleteQueue { queue }));
    played.ask(create("q", &[]));
    assert!(played.pass(600).is_empty());

    let key = key("q");
    let name = Word::known("s");
    let missing = Reply::Refused(QueueError::Schedule(ScheduleError::Missing));
    assert_eq!(
        played.ask(Request::Read(ReadRequest::Schedule { key, name })),
        missing
    );
}

#[test]
fn a_wall_clock_that_jumps_by_years_and_returns_loses_and_repeats_nothing() {
    for years in [10, -10] {
        let mut played = TestOwner::minutely(MissedTicks::All);
        assert_eq!(played.pass(70), ["000100Z"]);

        played.base += years * YEAR;
        assert!((2..=3).contains(&played.pass(120).len()));

        played.base = START;
        assert_eq!(played.pass(60), ["000200Z", "000300Z", "000400Z"]);
    }
}

#[test]
fn many_schedules_that_are_due_at_once_keep_neither_clients_nor_other_accounts_waiting() {
    const MANY: usize = 2_500;

    let mut played = TestOwner::new();
    let minutely = definition(Rule::Every(60), MissedTicks::All);
    played.step(
        (0..MANY)
            .map(|number| put(&format!("s{number}"), minutely.clone()))
            .collect(),
    );

    let other = QueueKey {
        tenant: "000000000007".parse().unwrap(),
        ..key("q")
    };
    played.ask(Request::create_queue(other.clone(), Vec::new(), Vec::new()));
    played.ask(change(other, "other", ScheduleStep::Put(Arc::new(minutely))));

    played.fail_over();
    assert!(played.pass(59).is_empty());
    assert_eq!(played.step(vec![send("q", &["idle"])]).len(), 1);

    played.monotonic += Duration::from_secs(1);
    for _ in 0..3 {
        let commands = played.step(vec![send("q", &["busy"])]);
        assert!(commands.len() <= 300 && commands.iter().any(|command| command.schedule().is_none()));
    }

    assert!(played.ticks.iter().any(|id| id.starts_with("other-")));
    assert_eq!(played.pass(0).len(), MANY + 1);
}

#[test]
fn requests_and_replies_about_schedules_keep_their_bytes() {
    let name = Word::known("s");
    let max = 5;
    let requests = [
        put("s", definition(Rule::Every(60), MissedTicks::All)),
        Request::Read(ReadRequest::Schedules {
            key: key("q"),
            after: Some(Word::known("a")),
            max,
        }),
        Request::Read(ReadRequest::Schedule { key: key("q"), name }),
        change(key("q"), "t", ScheduleStep::Pause),
    ];

    let mut played = TestOwner::new();
    let mut written = String::new();
    for request in requests {
        let reply = played.ask(request.clone());
        let both = [encode_request(&request), encode_reply(&reply)];
        assert_eq!(
            (decode_request(&both[0]), decode_reply(&both[1])),
            (Ok(request), Ok(reply))
        );

        for bytes in both {
            written.extend(
                bytes
                    .iter()
                    .map(|byte| format!("{byte:02x}"))
                    .chain(["\n".to_owned()]),
            );
        }
    }
    assert_eq!(written, fixture("forward-schedules.txt", &written));
}
