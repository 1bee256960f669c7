//! The SQS requests of a transfer. Like in an SDK, most requests are retried while the server is briefly unavailable.
//! If a retry sends a message twice, a FIFO queue drops the duplicate, and a standard queue keeps both.

use std::thread;
use std::time::{Duration, Instant};

use client::{Action, Endpoint};
use rest_model::job::JobsQuery;
use rest_model::routes::{ListJobs, QueuePath};
use serde_json::{Value, json};

use super::outgoing::OutgoingMessage;
use crate::connection::member::{Member, read_object};
use crate::connection::session::{Session, SessionOptions, name_of};
use crate::connection::sqs::{AttributesOutput, RedrivePolicy};
use crate::connection::sqs_message::{
    BatchOutput, EntryResult, ReceiveOutput, SqsMessage, batch_input, handles, receipts_input,
};
use crate::display::output::{counted, or_dash};
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::interrupt::Interrupt;

/// Maximum time to retry one request while a server is unavailable. Chosen well below [`HIDDEN_SECONDS`], so that
/// received messages normally stay hidden during the retries.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// Initial delay between retries.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
/// Maximum delay between retries.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1);
/// Visibility timeout of a message in transit. If this process is killed, the message reappears after this time.
pub(super) const HIDDEN_SECONDS: u64 = 60;
/// Maximum number of messages per request.
pub(super) const BATCH: u64 = 10;

/// A queue with the attributes that a transfer needs.
#[derive(Debug, Clone)]
pub(super) struct Queue {
    pub(super) name: String,
    pub(super) url: String,
    pub(super) arn: String,
    pub(super) is_fifo: bool,
    pub(super) message_bytes_max: u64,
    /// Creation time, in seconds since the Unix epoch.
    pub(super) created: u64,
    /// Number of visible messages when the attributes were read.
    pub(super) visible: u64,
    /// Number of in-flight and delayed messages when the attributes were read.
    pub(super) hidden: u64,
    /// Number of delayed messages when the attributes were read.
    pub(super) delayed: u64,
    /// Name of the queue's dead-letter queue.
    pub(super) dead_letter_queue: Option<String>,
    /// Whether the queue's policy names SNS, as it must at AWS for a subscriber or a subscription's dead-letter queue.
    pub(super) accepts_topics: bool,
    /// Number of live messages that waited behind a replay when the attributes were read.
    pub(super) withheld: u64,
}

impl Queue {
    /// Returns the message if it is within the queue's size limit.
    pub(super) fn check_size(&self, outgoing: OutgoingMessage) -> Result<OutgoingMessage, String> {
        match (outgoing.bytes, self.message_bytes_max) {
            (bytes, most) if bytes > most => Err(format!(
                "it has {bytes} bytes, and the queue accepts at most {most}"
            )),
            _ => Ok(outgoing),
        }
    }

    /// Returns the failure of a transfer that should have emptied the queue, or taken `limit` messages, and has not.
    /// `left` is the queue after `taken` messages were taken out.
    pub(super) fn shortfall(&self, left: &Self, taken: u64, limit: Option<u64>) -> Option<Failure> {
        if limit.is_some_and(|limit| taken >= limit) {
            return None;
        }
        if let Some(remains) = left.remains() {
            let what = format!("{} still has messages", self.name);
            return Some(Failure::new(Kind::Partial, what, remains, ""));
        }

        let dead = self.dead_letter_queue.as_ref()?;
        let missing = (self.visible + self.delayed).saturating_sub(taken);
        (missing > 0).then(|| {
            Failure::new(
                Kind::Partial,
                format!(
                    "{} left {} in another way",
                    counted(missing, "message"),
                    self.name
                ),
                format!("a consumer took them, or they had no receives left and moved to {dead}"),
                format!("check the dead-letter queue: holdfast queue show {dead}"),
            )
        })
    }

    /// Describes the messages left in the queue, or returns `None` if the queue is empty.
    pub(super) fn remains(&self) -> Option<String> {
        let Self {
            visible,
            hidden,
            withheld,
            ..
        } = self;
        let mut text = format!("{visible} left, and {hidden} in flight or delayed");
        if *withheld > 0 {
            text += &format!("; {withheld} waiting behind a replay");
        }

        (visible + hidden + withheld > 0).then_some(text)
    }
}

/// Repeats a call while the server is unavailable, for at most [`RETRY_TIMEOUT`].
fn retry<T>(interrupt: &Interrupt, mut call: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    let began = Instant::now();
    let mut rest = RETRY_DELAY_MIN;
    loop {
        match call() {
            Err(failure)
                if failure.kind == Kind::Unavailable
                    && began.elapsed() < RETRY_TIMEOUT
                    && !interrupt.is_requested() =>
            {
                thread::sleep(rest);
                rest = (rest * 2).min(RETRY_DELAY_MAX);
            }
            done => return done,
        }
    }
}

/// An SQS session that retries requests while the server is unavailable.
pub(super) struct Sender {
    session: Session,
    pub(super) interrupt: Interrupt,
}

impl Sender {
    pub(super) fn new(common: &SessionOptions) -> Result<Self, Failure> {
        let session = Session::open(common)?;
        let interrupt = Interrupt::listen().map_err(|error| {
            let hint = "check the limits of this shell: ulimit -a";
            Failure::new(Kind::Failed, "cannot start", error.to_string(), hint)
        })?;
        Ok(Self { session, interrupt })
    }

    /// Opens another sender for parallel use, which shares this sender's interrupt.
    pub(super) fn another(&self, common: &SessionOptions) -> Result<Self, Failure> {
        Ok(Self {
            session: Session::open(common)?,
            interrupt: self.interrupt.clone(),
        })
    }

    /// Returns the session, for calls that must not be retried.
    pub(super) const fn session(&mut self) -> &mut Session {
        &mut self.session
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        &self.session.access.endpoint
    }

    pub(super) fn check_interrupt(&self) -> Result<(), Failure> {
        if self.interrupt.is_requested() {
            Err(interrupted())
        } else {
            Ok(())
        }
    }

    fn call(&mut self, what: &str, action: Action, input: &Value) -> Result<Value, Failure> {
        retry(&self.interrupt, || self.session.call(what, action, input))
    }

    /// Runs `call`, such as an admin API request, with the same retries as the SQS requests.
    pub(super) fn with_retries<T>(&self, call: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
        retry(&self.interrupt, call)
    }

    /// Runs `call`, such as a request of the jobs API, with the same retries as the SQS requests.
    pub(super) fn with_session<T>(
        &mut self,
        mut call: impl FnMut(&mut Session) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        retry(&self.interrupt, || call(&mut self.session))
    }

    /// Returns false for AWS. Other servers cannot be told from Holdfast by their address.
    pub(super) fn may_have_jobs(&self) -> bool {
        self.endpoint().aws_region().is_none()
    }

    /// Fetches the URL and attributes of a queue to read from. Rejects a queue URL that belongs to another server.
    pub(super) fn own_queue(&mut self, given: &str) -> Result<Queue, Failure> {
        let queue = self.queue(given)?;
        self.session.check_server(given, &queue.url)?;
        Ok(queue)
    }

    /// Fetches a queue to receive from. Rejects a queue with unfinished jobs, because receiving a job would use up an
    /// attempt, and deleting it would mark it as succeeded without running.
    pub(super) fn source(&mut self, given: &str) -> Result<Queue, Failure> {
        let queue = self.own_queue(given)?;
        if !self.may_have_jobs() {
            return Ok(queue);
        }

        let name = &queue.name;
        let query = JobsQuery {
            max: Some(1),
            ..JobsQuery::default()
        };
        let counts = match self.session.rest_fetch::<ListJobs>(&QueuePath::new(name), &query) {
            Ok(page) => page.reply.counts,
            Err(failure) if failure.kind == Kind::Unavailable => return Err(failure),
            // Other SQS servers have no jobs, and may return anything at that path.
            Err(_) => return Ok(queue),
        };

        let has_jobs = |state: &str| counts.get(state).is_some_and(|count| *count > 0);
        if ["queued", "running", "waiting"].into_iter().any(has_jobs) {
            return Err(Failure::new(
                Kind::Precondition,
                format!("queue {name} has unfinished background jobs"),
                "receiving a job counts as an attempt, and deleting it as its success",
                format!(
                    "let them finish, or copy them with `holdfast export {name} --to FILE` and an operator token; to carry them with \
                     their steps and results, run \
                     `holdfast backup create --to DIR --key file:KEY` here, and \
                     `holdfast restore DIR --key file:KEY --account ACCOUNT --queue {name}` there"
                ),
            ));
        }

        Ok(queue)
    }

    /// Fetches the URL and attributes of a queue.
    pub(super) fn queue(&mut self, given: &str) -> Result<Queue, Failure> {
        let url = self.session.queue_url(given)?;
        let name = &name_of(&url).to_owned();

        // Count the withheld messages first, so that a message that is released meanwhile is in the other counters.
        let withheld = retry(&self.interrupt, || self.session.withheld_messages(&url))?;

        let input = json!({ "QueueUrl": url, "AttributeNames": ["All"] });
        let output = self.call(
            &format!("cannot read the attributes of queue {name}"),
            Action::GetQueueAttributes,
            &input,
        )?;
        let AttributesOutput { attributes } = read_object::<AttributesOutput>(output);

        let redrive_policy = attributes
            .redrive_policy
            .as_deref()
            .and_then(RedrivePolicy::parse);
        let policy = attributes.policy.unwrap_or_default();
        Ok(Queue {
            dead_letter_queue: redrive_policy.map(|policy| policy.dead_letter_queue().to_owned()),
            accepts_topics: policy.contains("sns.amazonaws.com") || policy.contains(":sns:"),
            delayed: attributes.delayed.unwrap_or(0),
            name: name.to_owned(),
            is_fifo: name.ends_with(".fifo"),
            url,
            arn: or_dash(attributes.queue_arn),
            // If the server reports no size limit, leave the check to the server.
            message_bytes_max: attributes
                .maximum_message_size
                .filter(|bytes| *bytes > 0)
                .unwrap_or(u64::MAX),
            created: attributes.created_timestamp.unwrap_or(0),
            visible: attributes.visible.unwrap_or(0),
            hidden: attributes.in_flight.unwrap_or(0) + attributes.delayed.unwrap_or(0),
            withheld,
        })
    }

    /// Receives up to `max` messages, and hides them for [`HIDDEN_SECONDS`].
    pub(super) fn receive(&mut self, queue: &Queue, max: u64) -> Result<Vec<SqsMessage>, Failure> {
        self.receive_for(queue, max, HIDDEN_SECONDS)
    }

    /// Receives up to `max` messages with all their attributes, and hides them for `seconds`.
    pub(super) fn receive_for(
        &mut self,
        queue: &Queue,
        max: u64,
        seconds: u64,
    ) -> Result<Vec<SqsMessage>, Failure> {
        let input = json!({
            "QueueUrl": queue.url, "MaxNumberOfMessages": max.clamp(1, BATCH), "VisibilityTimeout": seconds,
            // A long poll makes SQS query all its servers, so that no available message is missed.
            "WaitTimeSeconds": 1,
            "MessageSystemAttributeNames": ["All"], "MessageAttributeNames": ["All"],
            // Some other SQS servers know only this parameter name, and would otherwise omit the message group.
            "AttributeNames": ["All"],
        });

        let what = format!("cannot receive from queue {}", queue.name);
        let output: ReceiveOutput = read_object(self.call(&what, Action::ReceiveMessage, &input)?);
        Ok(output.messages.into_objects())
    }

    /// Sends one batch. Returns, for each message, `None` if the server acknowledged it, or else the reason for the
    /// rejection.
    pub(super) fn send(
        &mut self,
        queue: &Queue,
        outgoing: &[OutgoingMessage],
    ) -> Result<Vec<Option<String>>, Failure> {
        let input = batch_input(&queue.url, outgoing.iter().map(|outgoing| &outgoing.entry));
        let what = format!("cannot send to queue {}", queue.name);
        let output: BatchOutput = read_object(self.call(&what, Action::SendMessageBatch, &input)?);

        let successful: Vec<EntryResult> = output.successful.into_objects();
        let acknowledged: Vec<_> = successful.iter().map(|entry| entry.id.to_string()).collect();
        let unanswered = |at: usize| {
            (!acknowledged.contains(&at.to_string())).then(|| "the server did not acknowledge it".to_owned())
        };

        let mut refused: Vec<_> = (0..outgoing.len()).map(unanswered).collect();
        for (at, reason) in failures(output.failed) {
            if let Some(of) = refused.get_mut(at) {
                *of = Some(reason);
            }
        }
        Ok(refused)
    }

    /// Runs the server's checks on a message without sending it. Returns the reason if the message would be rejected.
    pub(super) fn rehearse(
        &mut self,
        queue: &Queue,
        outgoing: &OutgoingMessage,
    ) -> Result<Option<String>, Failure> {
        let input = outgoing.entry.input(&queue.url);
        let call = json!({ "Call": Action::SendMessage.name(), "Input": input.to_string() });
        match self.call(
            &format!("cannot send to queue {}", queue.name),
            Action::DryRun,
            &call,
        ) {
            Err(failure) if failure.kind == Kind::Usage && !failure.is_unknown_action() => {
                Ok(Some(failure.cause))
            }
            answer => answer.map(|_| None),
        }
    }

    /// Deletes received messages. Returns the number that could not be deleted, which happens when their visibility
    /// timeout has expired.
    pub(super) fn delete(&mut self, queue: &Queue, messages: &[SqsMessage]) -> Result<u64, Failure> {
        let what = format!("cannot delete from queue {}", queue.name);
        let mut left = 0;

        for batch in messages.chunks(BATCH as usize) {
            let input = receipts_input(&queue.url, handles(batch), None);
            let output: BatchOutput = read_object(self.call(&what, Action::DeleteMessageBatch, &input)?);
            left += failures(output.failed).count() as u64;
        }
        Ok(left)
    }

    /// Makes received messages visible again immediately. If that fails, they become visible when their timeout
    /// expires.
    pub(super) fn release<'a>(&mut self, queue: &Queue, handles: impl Iterator<Item = &'a Member>) {
        self.hide(queue, handles, 0);
    }

    /// Sets the visibility timeout of received messages to `seconds` from now. Errors are ignored.
    pub(super) fn hide<'a>(
        &mut self,
        queue: &Queue,
        handles: impl Iterator<Item = &'a Member>,
        seconds: u64,
    ) {
        let what = format!("cannot return messages to queue {}", queue.name);
        let handles: Vec<_> = handles.collect();

        for batch in handles.chunks(BATCH as usize) {
            let input = receipts_input(&queue.url, batch.iter().copied(), Some(seconds));
            if self
                .session
                .call(&what, Action::ChangeMessageVisibilityBatch, &input)
                .is_err()
            {
                return;
            }
        }
    }
}

pub(super) fn interrupted() -> Failure {
    let hint = "run the same command again to continue";
    Failure::new(
        Kind::Interrupted,
        "stopped before the end",
        "a signal, such as Ctrl-C",
        hint,
    )
}

/// Returns the index and the error of each failed entry of a batch.
fn failures(failed: Member) -> impl Iterator<Item = (usize, String)> {
    failed
        .into_objects()
        .into_iter()
        .filter_map(|entry: EntryResult| {
            let at = entry.id.text().parse().ok()?;
            Some((at, format!("{}: {}", entry.code.text(), entry.message.text())))
        })
}
