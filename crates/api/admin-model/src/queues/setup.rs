//! The SQS calls that create or change a queue together with its dead-letter queue.
//!
//! The server and the command line carry out the same [`plan`]. The command line makes the calls itself, because it also
//! works with only an access key, and with other SQS servers.

use serde_json::{Map, Value, json};
use types::QueueName;
use types::limits::RETENTION_SECONDS;

/// The suffix of a FIFO queue's name.
const FIFO_SUFFIX: &str = ".fifo";

/// The request that a plan fulfils.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetupGoal {
    /// Create a queue that does not exist.
    Create,
    /// Create a queue that exists, which succeeds if the attributes agree.
    CreateAgain,
    /// Change the attributes of a queue.
    Change,
}

/// The dead-letter queue that a queue should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetterTarget {
    /// The name of the dead-letter queue.
    pub name: String,
    /// Number of receives after which a message moves to the dead-letter queue.
    pub max_receives: u32,
    /// Whether the dead-letter queue exists already.
    pub exists: bool,
}

/// The SQS action of a [`SetupCall`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetupAction {
    /// CreateQueue.
    Create,
    /// SetQueueAttributes.
    Change,
}

/// One call of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetupCall {
    /// The action to call.
    pub action: SetupAction,
    /// The name of the queue that the call is about.
    pub queue: String,
    /// The attributes to pass.
    pub attributes: Map<String, Value>,
    /// Whether the call is only a dry run, which validates the attributes.
    pub is_dry_run: bool,
    /// The dead-letter queue whose [redrive policy](DeadLetterTarget::add_policy) the call must also pass.
    pub dead_letters: Option<DeadLetterTarget>,
}

impl SetupAction {
    /// Returns the name of the action in SQS.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Create => "CreateQueue",
            Self::Change => "SetQueueAttributes",
        }
    }
}

impl SetupCall {
    fn new(action: SetupAction, queue: &str, mut attributes: Map<String, Value>) -> Self {
        if action == SetupAction::Create && queue.ends_with(FIFO_SUFFIX) {
            attributes.insert("FifoQueue".to_owned(), "true".into());
        }

        Self {
            action,
            queue: queue.to_owned(),
            attributes,
            is_dry_run: false,
            dead_letters: None,
        }
    }

    /// Returns the input of the call, without the redrive policy. Only SetQueueAttributes uses `url`.
    pub fn input(&self, url: &str) -> Value {
        match self.action {
            SetupAction::Create => json!({ "QueueName": self.queue, "Attributes": self.attributes }),
            SetupAction::Change => json!({ "QueueUrl": url, "Attributes": self.attributes }),
        }
    }
}

impl DeadLetterTarget {
    /// Adds the redrive policy to `attributes`. `arn` is the ARN of the dead-letter queue.
    pub fn add_policy(&self, arn: &str, attributes: &mut Map<String, Value>) {
        let policy = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": self.max_receives });
        attributes.insert("RedrivePolicy".to_owned(), policy.to_string().into());
    }
}

/// Returns `name` with the suffix of a FIFO queue, if `is_fifo` and the suffix is missing.
pub fn typed_name(name: &str, is_fifo: bool) -> String {
    if is_fifo && !name.ends_with(FIFO_SUFFIX) {
        format!("{name}{FIFO_SUFFIX}")
    } else {
        name.to_owned()
    }
}

/// Returns the name of the dead-letter queue for `queue`, if no queue is called `given`. The dead-letter queue is a FIFO
/// queue if `queue` is one. An error is a sentence that states the broken rule.
pub fn dead_letter_name(queue: &str, given: &str) -> Result<String, String> {
    let is_fifo = queue.ends_with(FIFO_SUFFIX);
    let name = typed_name(given, is_fifo);

    let parsed = parse_name(&name)?;
    if name == queue {
        return Err(format!("{name} cannot be its own dead-letter queue"));
    }
    if parsed.is_fifo() && !is_fifo {
        return Err(format!(
            "the dead-letter queue of a standard queue must be a standard queue, got {name}"
        ));
    }
    Ok(name)
}

/// Parses the name of a new queue. An error is a sentence that states the rule.
pub fn parse_name(name: &str) -> Result<QueueName, String> {
    name.parse().map_err(|_| {
        format!("a queue name has 1 to 80 letters, digits, hyphens and underscores, got {name:?}")
    })
}

/// Returns the calls that reach `goal`, in order. Invalid attributes fail before any call changes something.
pub fn plan(
    goal: SetupGoal,
    queue: &str,
    attributes: Map<String, Value>,
    dead_letters: Option<&DeadLetterTarget>,
) -> Vec<SetupCall> {
    let action = match goal {
        SetupGoal::Create | SetupGoal::CreateAgain => SetupAction::Create,
        SetupGoal::Change => SetupAction::Change,
    };
    let mut requested = SetupCall::new(action, queue, attributes);
    let has_effect = action == SetupAction::Create || !requested.attributes.is_empty();

    let mut calls = Vec::new();
    if let Some(missing) = dead_letters.filter(|target| !target.exists) {
        if goal == SetupGoal::CreateAgain {
            // The real call only compares the attributes, which a dry run does not. It would reject the new policy.
            let link = SetupCall::new(SetupAction::Change, queue, Map::new());
            calls.push(std::mem::replace(&mut requested, link));
        } else if has_effect {
            calls.push(SetupCall {
                is_dry_run: true,
                ..requested.clone()
            });
        }

        // A dead-lettered message keeps its age, so the dead-letter queue gets the maximum retention period.
        let longest = Value::from(RETENTION_SECONDS.end().to_string());
        let attributes = Map::from_iter([("MessageRetentionPeriod".to_owned(), longest)]);
        calls.push(SetupCall::new(SetupAction::Create, &missing.name, attributes));
    }

    if has_effect || dead_letters.is_some() {
        requested.dead_letters = dead_letters.cloned();
        calls.push(requested);
    }
    calls
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the plan for the queue `q` with the dead-letter queue `d`, as one text for each call.
    fn calls(goal: SetupGoal, exists: bool) -> Vec<String> {
        let target = DeadLetterTarget {
            name: "d".to_owned(),
            max_receives: 3,
            exists,
        };
        let describe = |call: &SetupCall| {
            let check = if call.is_dry_run { "check " } else { "" };
            let link = if call.dead_letters.is_some() { " to d" } else { "" };
            format!("{check}{:?} {}{link}", call.action, call.queue)
        };
        plan(goal, "q", Map::new(), Some(&target))
            .iter()
            .map(describe)
            .collect()
    }

    #[test]
    fn the_attributes_are_checked_before_a_dead_letter_queue_is_created() {
        assert_eq!(
            calls(SetupGoal::Create, false),
            ["check Create q", "Create d", "Create q to d"]
        );
        assert_eq!(
            calls(SetupGoal::CreateAgain, false),
            ["Create q", "Create d", "Change q to d"]
        );
        assert_eq!(calls(SetupGoal::Change, false), ["Create d", "Change q to d"]);
        assert_eq!(calls(SetupGoal::Create, true), ["Create q to d"]);
        assert!(plan(SetupGoal::Change, "q", Map::new(), None).is_empty());
    }

    #[test]
    fn a_new_dead_letter_queue_has_the_type_of_its_source() {
        assert_eq!(dead_letter_name("q.fifo", "d").as_deref(), Ok("d.fifo"));
        assert_eq!(dead_letter_name("q", "d").as_deref(), Ok("d"));
        for (queue, given) in [("q", "d.fifo"), ("q", "q"), ("q.fifo", "q"), ("q", "a b")] {
            assert!(dead_letter_name(queue, given).is_err(), "{queue} {given}");
        }
    }
}
