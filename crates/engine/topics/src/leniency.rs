//! Leniencies: kinds of requests that emulators accept but AWS rejects. One table lists the emulators that allow each
//! kind, and the warning to log.
//!
//! Validation calls [`Leniencies::allow`] only when about to reject a request, so valid requests have no overhead. The
//! table is in this crate because topic deliveries use it, as do the SQS and SNS APIs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

use parking_lot::Mutex;

/// Maximum number of warnings per leniency. Test suites can create any number of queues with random names.
const WARNINGS_MAX: usize = 200;
/// Maximum number of characters in a warning's `subject` field, which identifies the offending item and can contain
/// text from a client.
const SUBJECT_CHARACTERS_MAX: usize = 400;

/// The emulator whose leniencies a server reproduces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emulator {
    /// LocalStack.
    LocalStack,
    /// LocalStack with `ENFORCE_IAM`.
    LocalStackWithIam,
    /// ElasticMQ.
    ElasticMq,
}

/// A kind of request that AWS rejects but an emulator accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Leniency {
    /// An attribute that does not exist, or does not apply to this type of queue.
    UnknownAttribute,
    /// A number beyond the range of its attribute.
    OutOfRange,
    /// An invalid value of a queue's attribute, other than a number or a redrive policy.
    InvalidValue,
    /// A `FifoThroughputLimit` that the queue's `DeduplicationScope` does not allow.
    ThroughputLimit,
    /// A name that ends in `.fifo`, without `FifoQueue`.
    FifoByName,
    /// CreateQueue for an existing queue whose attributes differ from the request, apart from the visibility timeout,
    /// delay and wait time.
    QueueDiffers,
    /// CreateQueue for an existing queue that has other tags.
    TagsDiffer,
    /// An unparsable redrive policy for a new queue.
    InvalidRedrivePolicy,
    /// A dead-letter queue that is given by its name or URL.
    DeadLettersByName,
    /// A dead-letter queue that does not exist.
    DeadLettersMissing,
    /// A FIFO dead-letter queue for a standard queue, or the reverse.
    DeadLettersOfOtherType,
    /// A queue with ElasticMQ's `copyTo` or `moveTo` setting, which forwards messages to another queue.
    Forwarding,
    /// An account id that is not twelve digits.
    AccountName,
    /// An unknown or invalid attribute of a topic.
    TopicAttribute,
    /// CreateTopic for an existing topic that has other attributes.
    TopicDiffers,
    /// DeleteTopic for a FIFO topic that has an archive.
    TopicHasArchive,
    /// A subscribed queue whose ARN names another service.
    EndpointOfOtherService,
    /// A delivery that the queue's policy does not allow.
    DeniedDelivery,
    /// A publish to a phone number. AWS accepts such a publish, but this server cannot send text messages.
    TextMessage,
}

const LOCALSTACK: &[Emulator] = &[Emulator::LocalStack, Emulator::LocalStackWithIam];
const WITHOUT_IAM: &[Emulator] = &[Emulator::LocalStack];
const ELASTICMQ: &[Emulator] = &[Emulator::ElasticMq];
const BOTH: &[Emulator] = &[
    Emulator::LocalStack,
    Emulator::LocalStackWithIam,
    Emulator::ElasticMq,
];

impl Leniency {
    /// Returns the emulators that allow this leniency, and the warning to log.
    #[rustfmt::skip]
    const fn row(self) -> (&'static [Emulator], &'static str) {
        match self {
            Self::UnknownAttribute => (ELASTICMQ, "AWS would refuse an attribute that this queue cannot have: it is ignored"),
            Self::OutOfRange => (BOTH, "AWS would refuse a value that is out of range: the nearest allowed one is used"),
            Self::InvalidValue => (BOTH, "AWS would refuse the value of this attribute: it is ignored"),
            Self::ThroughputLimit => (BOTH, "AWS would refuse this FifoThroughputLimit unless DeduplicationScope is messageGroup"),
            Self::FifoByName => (ELASTICMQ, "AWS would refuse this name without FifoQueue=true: the queue is a FIFO queue"),
            Self::QueueDiffers => (ELASTICMQ, "AWS would refuse to create a queue that exists with other attributes: it stays as it is"),
            Self::TagsDiffer => (BOTH, "AWS would refuse to create a queue that exists with other tags: it stays as it is"),
            Self::InvalidRedrivePolicy => (LOCALSTACK, "AWS would refuse this RedrivePolicy: the queue gets no dead-letter queue"),
            Self::DeadLettersByName => (BOTH, "AWS would refuse a deadLetterTargetArn that is no ARN: its last part names the queue"),
            Self::DeadLettersMissing => (BOTH, "AWS would refuse a dead-letter queue that does not exist: messages move once it does"),
            Self::DeadLettersOfOtherType => (BOTH, "AWS would refuse a dead-letter queue of the other type: here it gets the dead letters"),
            Self::Forwarding => (ELASTICMQ, "AWS would refuse copyTo and moveTo: there, only a topic passes messages on"),
            Self::AccountName => (ELASTICMQ, "AWS would refuse an account id that is not twelve digits: queue URLs and ARNs have it"),
            Self::TopicAttribute => (LOCALSTACK, "AWS would refuse this attribute of a topic: it is ignored"),
            Self::TopicDiffers => (LOCALSTACK, "AWS would refuse to create a topic that exists with other attributes: it stays as it is"),
            Self::TopicHasArchive => (LOCALSTACK, "AWS would refuse to delete a topic with an ArchivePolicy: it is deleted with its archive"),
            Self::EndpointOfOtherService => (LOCALSTACK, "AWS would refuse an endpoint whose ARN is not of SQS: the queue of that name is subscribed"),
            Self::DeniedDelivery => (WITHOUT_IAM, "AWS would refuse this delivery, because the queue's policy does not let this topic send: \
                 it is delivered unless ENFORCE_IAM=1 is set"),
            Self::TextMessage => (LOCALSTACK, "a publish to a phone number is accepted, but nothing is sent"),
        }
    }
}

/// The leniencies of a server. The default has none. Clones share the record of warnings that were already logged.
#[derive(Debug, Clone, Default)]
pub struct Leniencies {
    emulator: Option<Emulator>,
    warned: Arc<Mutex<BTreeMap<Leniency, BTreeSet<String>>>>,
}

impl Leniencies {
    /// Returns the leniencies of an emulator.
    pub fn for_emulator(emulator: Emulator) -> Self {
        Self {
            emulator: Some(emulator),
            warned: Arc::default(),
        }
    }

    /// Returns whether the server has no leniencies.
    pub fn is_empty(&self) -> bool {
        self.emulator.is_none()
    }

    /// Returns whether the server has this leniency, without logging a warning.
    pub fn has(&self, leniency: Leniency) -> bool {
        self.emulator
            .is_some_and(|emulator| leniency.row().0.contains(&emulator))
    }

    /// Returns whether the server has this leniency. If so, logs a warning once per distinct `subject`, up to
    /// `WARNINGS_MAX` warnings per leniency.
    pub fn allow(&self, leniency: Leniency, subject: impl Display) -> bool {
        if !self.has(leniency) {
            return false;
        }
        let subject: String = subject.to_string().chars().take(SUBJECT_CHARACTERS_MAX).collect();
        if self.is_new(leniency, &subject) {
            tracing::warn!(subject = subject.as_str(), "{}", leniency.row().1);
        }
        true
    }

    /// Returns the result of a check, replacing an error with `Ok` if the server has this leniency.
    pub fn excuse<E>(
        &self,
        leniency: Leniency,
        subject: impl Display,
        checked: Result<(), E>,
    ) -> Result<(), E> {
        match checked {
            Err(_) if self.allow(leniency, subject) => Ok(()),
            checked => checked,
        }
    }

    fn is_new(&self, leniency: Leniency, subject: &str) -> bool {
        let mut warned = self.warned.lock();
        let subjects = warned.entry(leniency).or_default();
        subjects.len() < WARNINGS_MAX && subjects.insert(subject.to_owned())
    }
}
