//! The loop that publishes rows. One round reads pending rows, submits them, marks them and commits.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use client::jobs::{AcceptedJob, submit_batch};
use client::{CallError, Client, role_code};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::batch::{self, CALL_BYTES_MAX};
use crate::call::{self, Call, Outcome};
use crate::database::Database;
use crate::delayed_calls::DelayedCalls;
use crate::error::Error;
use crate::event::Event;
use crate::metrics::Metrics;
use crate::row::Row;
use crate::row_security::Command;
use crate::sequence::SequenceProblem;
use crate::table::Outbox;

/// Time after which a round starts no further calls to the server. Together with [`CALL_LIMIT`], this stays below the
/// transaction's 15 s idle timeout.
const PUBLISH_LIMIT: Duration = Duration::from_secs(3);
const CALL_LIMIT: Duration = Duration::from_secs(10);
/// Timeout of a round, after which the database connection counts as dead.
const ROUND_LIMIT: Duration = Duration::from_secs(60);
const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Time for which a queue's failure count is kept after its pause has ended, so that a queue without further rows is
/// eventually forgotten.
const PAUSE_RETENTION: Duration = Duration::from_secs(600);
const UPKEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of a dispatcher.
#[derive(Debug, Clone)]
pub struct Options {
    /// The name of this outbox in job timelines.
    pub source: String,
    /// The time between polls while there is nothing to publish.
    pub interval: Duration,
    /// Time for which published rows are kept.
    pub keep: Duration,
    /// Whether to wake up on PostgreSQL notifications as well.
    pub notify: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            source: "outbox".to_owned(),
            interval: Duration::from_millis(250),
            keep: Duration::from_secs(86_400),
            notify: false,
        }
    }
}

/// A publisher for the rows of one outbox. Any number of dispatchers can run at once.
#[derive(Debug)]
pub struct Dispatcher {
    database: Database,
    client: Client,
    options: Options,
    outbox: Option<Outbox>,
    wake: Arc<Notify>,
    paused: BTreeMap<String, Pause>,
    delayed: DelayedCalls,
    count_at: Instant,
    prune_at: Instant,
    metrics: Arc<Metrics>,
    events: Vec<Event>,
    /// The warning from the last check, if row security may hide rows.
    warning: Option<String>,
    /// The result of the last check of the sequence.
    sequence: Option<SequenceProblem>,
    /// Ids of this round's rows to recheck after the commit, because marking them changed fewer rows than expected.
    unconfirmed: Vec<i64>,
}

/// The backoff state of a failing queue. Rounds skip the queue for a while, so that its rows do not hold up other
/// queues.
#[derive(Debug)]
struct Pause {
    until: Instant,
    failures: u32,
    code: String,
}

/// The rows of a round, grouped by outcome.
#[derive(Default)]
struct Round {
    /// The jobs that are not submitted yet.
    waiting: Vec<Row>,
    published: Vec<i64>,
    refused: Vec<(i64, String)>,
    call_bytes_max: usize,
}

impl Dispatcher {
    /// Checks the options, and that the table can be read and changed. The server does not have to be reachable yet.
    pub async fn new(database: Database, client: Client, options: Options) -> Result<Self, Error> {
        check_source(&options.source)?;

        let mut dispatcher = Self {
            database,
            client,
            options,
            outbox: None,
            wake: Arc::default(),
            paused: BTreeMap::new(),
            delayed: DelayedCalls::default(),
            count_at: Instant::now(),
            prune_at: Instant::now(),
            metrics: Arc::default(),
            events: Vec::new(),
            warning: None,
            sequence: None,
            unconfirmed: Vec::new(),
        };

        let outbox = dispatcher.take_outbox().await?;
        outbox.check_access().await?;
        dispatcher.count(&outbox).await?;
        dispatcher.outbox = Some(outbox);
        Ok(dispatcher)
    }

    /// Returns the metrics, which the dispatcher updates while it runs.
    pub fn metrics(&self) -> Arc<Metrics> {
        Arc::clone(&self.metrics)
    }

    /// Returns a warning if row security may hide rows from the dispatcher.
    pub fn warning(&self) -> Option<&str> {
        self.warning.as_deref()
    }

    /// Publishes until `stop` completes, through outages of the database and the server. The current round is finished first.
    ///
    /// Each new [warning](Self::warning) goes to standard error.
    pub async fn run_until(self, stop: impl Future<Output = ()>, report: impl FnMut(Event)) {
        let warn = |warning: &str| drop(writeln!(io::stderr(), "warning: {warning}"));
        self.run_with_warnings(stop, report, warn).await;
    }

    /// Runs like [`Self::run_until`], but passes each new warning to `warn`.
    pub async fn run_with_warnings(
        mut self,
        stop: impl Future<Output = ()>,
        mut report: impl FnMut(Event),
        mut warn: impl FnMut(&str),
    ) {
        let mut stop = pin!(stop);
        let mut warned = None;
        let mut failures = 0_u32;

        loop {
            let done = timeout(ROUND_LIMIT, Box::pin(self.step())).await;
            let pause =
                match done.unwrap_or_else(|_| Err(Error::Unavailable("it does not answer".to_owned()))) {
                    Ok(pause) => {
                        if mem::take(&mut failures) > 0 {
                            report(Event::DatabaseRecovered);
                        }
                        pause
                    }
                    Err(error) => {
                        self.metrics.count_failure();
                        report(Event::DatabaseFailed {
                            reason: error.to_string(),
                        });
                        failures = failures.saturating_add(1);
                        backoff(failures)
                    }
                };

            self.events.drain(..).for_each(&mut report);
            if warned != self.warning {
                warned.clone_from(&self.warning);
                warned.as_deref().into_iter().for_each(&mut warn);
            }

            tokio::select! {
                biased;
                () = &mut stop => return,
                _ = timeout(pause, self.wake.notified()) => {}
            }
        }
    }

    /// Runs a round and the upkeep that is due, and returns how long to wait. An error or a timeout drops the connection.
    async fn step(&mut self) -> Result<Duration, Error> {
        let outbox = self.take_outbox().await?;
        self.unconfirmed.clear();

        let has_lock = outbox.begin().await?;
        let published = if has_lock {
            self.round(&outbox).await?
        } else {
            None
        };
        outbox.commit().await?;
        self.metrics.count_published(published.unwrap_or(0));
        // Upkeep comes after the commit, so that a failure in upkeep does not undo the round.
        if !self.unconfirmed.is_empty() {
            outbox.check_marked(&mem::take(&mut self.unconfirmed)).await?;
        }

        if Instant::now() >= self.count_at {
            self.count(&outbox).await?;
        }

        if has_lock && Instant::now() >= self.prune_at {
            self.prune_at = Instant::now() + UPKEEP_INTERVAL;
            if outbox.prune(self.options.keep).await? {
                self.prune_at = Instant::now();
            }
        }

        self.outbox = Some(outbox);
        Ok(match published {
            Some(_) => Duration::ZERO,
            None if self.paused.is_empty() && self.delayed.is_empty() => self.options.interval,
            None => self.options.interval.min(BACKOFF_MAX),
        })
    }

    async fn take_outbox(&mut self) -> Result<Outbox, Error> {
        if let Some(outbox) = self.outbox.take() {
            return Ok(outbox);
        }
        let wake = self.options.notify.then(|| Arc::clone(&self.wake));
        Outbox::connect(&self.database, wake).await
    }

    async fn count(&mut self, outbox: &Outbox) -> Result<(), Error> {
        let began = Instant::now();
        self.warning = outbox
            .check_row_security(&[Command::Select, Command::Update])
            .await?;
        self.metrics.observe(&outbox.backlog().await?);
        self.observe_sequence(outbox.check_sequence().await?);

        // Counting a large backlog is slow, so spend at most a tenth of the time on counting.
        self.count_at = began + UPKEEP_INTERVAL.max(began.elapsed() * 10);
        Ok(())
    }

    /// Updates the metric, and reports a problem that is new.
    fn observe_sequence(&mut self, problem: Option<SequenceProblem>) {
        let is_behind = problem == Some(SequenceProblem::Behind);
        self.metrics.observe_sequence(is_behind);

        if let Some(new) = &problem
            && problem != self.sequence
        {
            let reason = new.to_string();
            self.events.push(match new {
                SequenceProblem::Behind => Event::SequenceBehind { reason },
                SequenceProblem::Unreadable { .. } => Event::SequenceUnreadable { reason },
            });
        }
        self.sequence = problem;
    }

    /// Publishes and marks pending rows. Returns the number of rows published, or `None` if no row was ready.
    async fn round(&mut self, outbox: &Outbox) -> Result<Option<u64>, Error> {
        let now = Instant::now();
        self.paused.retain(|_, pause| now < pause.until + PAUSE_RETENTION);
        let is_paused = |queue: &&str| now < self.paused[*queue].until;
        let paused = self.paused.keys().map(String::as_str).filter(is_paused);
        self.delayed.forget_old(now);

        let skipped: Vec<_> = paused.chain(self.delayed.scopes(now)).collect();
        let (rows, _turn) = outbox.pending_in_turn(&skipped).await?;
        if rows.is_empty() {
            return Ok(None);
        }

        let (calls, jobs): (Vec<_>, _) = rows.into_iter().partition(|row| row.kind == call::KIND);
        let mut round = Round {
            waiting: jobs,
            call_bytes_max: CALL_BYTES_MAX,
            ..Round::default()
        };

        let deadline = Instant::now() + PUBLISH_LIMIT;
        while !round.waiting.is_empty() && Instant::now() < deadline {
            self.publish_batch(&mut round).await;
        }
        for row in calls.iter().take_while(|_| Instant::now() < deadline) {
            self.publish_call(&mut round, row, now).await;
        }

        for (id, refusal) in &round.refused {
            if outbox.mark_refused(*id, refusal).await? == 0 {
                self.unconfirmed.push(*id);
            }
        }

        let marked = outbox.mark_published(&round.published).await?;
        if marked < round.published.len() as u64 {
            self.unconfirmed.extend(round.published);
        }
        Ok(Some(marked))
    }

    async fn publish_batch(&mut self, round: &mut Round) {
        let mut rows = Vec::new();
        let mut jobs = Vec::new();
        for row in batch::take(&mut round.waiting, round.call_bytes_max) {
            match row.submission(&self.options.source) {
                Ok(job) => {
                    jobs.push(job);
                    rows.push(row);
                }
                Err((code, message)) => self.refuse(round, &row, code, message),
            }
        }

        let Some(queue) = rows.first().map(|row| row.queue.clone()) else {
            return;
        };

        let results = match timeout(CALL_LIMIT, submit_batch(&mut self.client, &queue, &jobs)).await {
            Ok(Ok(results)) => results,
            // STS rejected the role before any row was sent, so this HTTP status says nothing about the rows.
            Ok(Err(error)) if role_code(error.code()).is_some() => {
                return self.pause(round, queue, error.code(), error.to_string());
            }
            // A smaller batch may still fit a proxy's body limit or the account's quota.
            Ok(Err(CallError::Refused {
                status: 413 | 429, ..
            })) if rows.len() > 1 => {
                round.call_bytes_max /= 2;
                round.waiting.splice(..0, rows);
                return;
            }
            Ok(Err(CallError::Refused {
                status: 413, message, ..
            })) => {
                return self.refuse(round, &rows[0], "too_large", &message);
            }
            // Any other failure of the whole call does not mean that the rows are invalid.
            Ok(Err(error)) => return self.pause(round, queue, error.code(), error.to_string()),
            Err(_) => return self.pause(round, queue, "timeout", "the server does not answer".to_owned()),
        };

        let mut failure = None;
        for (row, result) in rows.iter().zip(results) {
            let error = result.error.unwrap_or_default();
            match result.status {
                200 | 201 => self.accept(round, row, result.job),
                400 | 409 | 413 => self.refuse(round, row, &error.code, &error.message),
                _ => failure = Some(error),
            }
        }

        if let Some(error) = failure {
            self.pause(round, queue, &error.code, error.to_string());
        } else if self.paused.remove(&queue).is_some() {
            self.events.push(Event::QueueRecovered { queue });
        }
    }

    /// Sends a signal, message or cancel, unless its queue or job has been paused since the round `began`. A pause that
    /// has ended meanwhile still counts, because the call would overtake the one that failed.
    async fn publish_call(&mut self, round: &mut Round, row: &Row, began: Instant) {
        let queue = row.queue.clone();
        if self.paused.get(&queue).is_some_and(|pause| began < pause.until) {
            return;
        }

        let call = match Call::parse(row) {
            Ok(call) => call,
            Err((code, message)) => return self.refuse(round, row, code, message),
        };
        if self.delayed.holds_back(&call, began) {
            return;
        }

        let outcome = match timeout(CALL_LIMIT, call.send(&mut self.client)).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(error)) => return self.pause(round, queue, error.code(), error.to_string()),
            Err(_) => return self.pause(round, queue, "timeout", "the server does not answer".to_owned()),
        };

        match outcome {
            Outcome::Accepted => {
                self.delayed.release(&call);
                round.published.push(row.id);
                if self.paused.remove(&queue).is_some() {
                    self.events.push(Event::QueueRecovered { queue });
                }
            }
            Outcome::Rejected { code, message } => {
                self.delayed.release(&call);
                self.refuse(round, row, &code, &message);
            }
            Outcome::Delayed(refusal) => {
                self.metrics.count_failure();
                if self.delayed.delay(&call, &refusal.code, backoff) {
                    self.events.push(Event::CallDelayed {
                        queue,
                        job_id: row.job_id.clone(),
                        reason: format!("{refusal} ({})", refusal.hint),
                    });
                }
            }
        }
    }

    fn accept(&mut self, round: &mut Round, row: &Row, answer: Option<AcceptedJob>) {
        round.published.push(row.id);
        if let Some(holder) = answer.filter(|job| job.blocks(row.submitted_id())) {
            self.events.push(Event::KeyHeld {
                queue: row.queue.clone(),
                job_id: row.job_id.clone(),
                holder: holder.id,
            });
        }
    }

    fn refuse(&mut self, round: &mut Round, row: &Row, code: &str, message: &str) {
        round.waiting.retain(|later| !later.shares_order_with(row));
        round.refused.push((row.id, format!("{code}: {message}")));
        self.events.push(Event::Refused {
            queue: row.queue.clone(),
            job_id: row.job_id.clone(),
            code: code.to_owned(),
        });
    }

    fn pause(&mut self, round: &mut Round, queue: String, code: &str, reason: String) {
        round.waiting.retain(|row| row.queue != queue);
        self.metrics.count_failure();

        let failures = self
            .paused
            .get(&queue)
            .map_or(1, |pause| pause.failures.saturating_add(1));
        let pause = Pause {
            until: Instant::now() + backoff(failures),
            failures,
            code: code.to_owned(),
        };

        let before = self.paused.insert(queue.clone(), pause);
        if before.is_none_or(|before| before.code != code) {
            self.events.push(Event::QueueFailed { queue, reason });
        }
    }
}

fn backoff(failures: u32) -> Duration {
    BACKOFF_MIN
        .saturating_mul(2_u32.saturating_pow(failures - 1))
        .min(BACKOFF_MAX)
}

/// Validates the source name. With an invalid source, the server would reject every row.
fn check_source(source: &str) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if source.len() > 64 || !source.bytes().all(is_allowed) || matches!(source, "" | "." | "..") {
        return Err(Error::Invalid(
            "the source must have 1 to 64 letters, digits, '.', '_' or '-'".to_owned(),
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use client::Credentials;

    use super::*;

    #[tokio::test]
    async fn it_runs_as_a_task_and_keeps_rows_while_the_server_is_away() {
        let database: Database = "sqlite:file:/task?vfs=memdb".parse().unwrap();
        let writer = database.connect(true, None).await.unwrap();
        Outbox::init(&database, false).await.unwrap();
        let insert = "insert into holdfast_outbox (queue, job_id, kind, payload) values ('q', 'a', 'k', '1')";
        writer.script(insert).await.unwrap();

        let client = Client::new(
            Arc::new("http://127.0.0.1:1".parse().unwrap()),
            Credentials::new(None, None),
        );
        let dispatcher = Dispatcher::new(database.clone(), client, Options::default())
            .await
            .unwrap();
        let (sender, events) = std::sync::mpsc::channel();
        let task = dispatcher.run_until(async {}, move |event| sender.send(event).unwrap());
        tokio::spawn(task).await.unwrap();

        assert!(matches!(events.try_recv(), Ok(Event::QueueFailed { .. })));
        let outbox = Outbox::open(&database).await.unwrap();
        assert_eq!(outbox.backlog().await.unwrap().pending, 1);
    }
}
