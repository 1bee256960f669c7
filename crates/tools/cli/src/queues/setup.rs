//! Creates or changes a queue together with its dead-letter queue, by the plan that the server follows too.

use admin_model::queues::setup::{self, DeadLetterTarget, SetupAction, SetupCall};
use client::Action;
use serde_json::{Value, json};

use crate::connection::session::Session;
use crate::display::output::{complain, text_or_json};
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::QueueArg;

/// The results of a plan's calls.
#[derive(Debug, Default)]
pub(super) struct SetupResult {
    /// The URL of the queue.
    pub(super) url: String,
    /// The `RedrivePolicy` that was set, if any.
    pub(super) redrive_policy: Option<Value>,
    dead_letters: Option<DeadLetterTarget>,
    /// The URL of the dead-letter queue, if a call created that queue.
    new_dead_letter_url: Option<String>,
}

/// Returns whether a queue exists. Unlike [`Session::queue_url`], this does not list all queues to suggest a name.
pub(super) fn exists(session: &mut Session, queue: QueueArg<'_>) -> Result<bool, Failure> {
    session.suggest_account(queue.account);

    let what = format!("cannot look up queue {}", queue.name);
    match session.exchange(&what, Action::GetQueueUrl, &queue.look_up(), &Value::Null) {
        Ok(_) => Ok(true),
        Err(failure) if failure.kind == Kind::NotFound => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// Validates `--dlq` for the queue called `queue`.
pub(super) fn dead_letter_target(
    session: &mut Session,
    queue: &str,
    given: &str,
    max_receives: u32,
) -> Result<DeadLetterTarget, Failure> {
    let address = QueueArg::parse(given)?;
    let mut name = address.name.to_owned();
    let mut is_there = exists(session, address)?;

    if is_there {
        // Rejects a queue of another account.
        session.own_queue(given)?;
    } else {
        session.check_account(given, address.account)?;
        name = setup::dead_letter_name(queue, &name).map_err(|rule| {
            let what = format!("{given} cannot be the dead-letter queue of {queue}");
            Failure::new(Kind::Usage, what, rule, "give --dlq another name")
        })?;
        is_there = exists(session, own(&name))?;
    }

    Ok(DeadLetterTarget {
        name,
        max_receives,
        exists: is_there,
    })
}

/// Returns the argument for a queue of the caller's own account.
pub(super) const fn own(name: &str) -> QueueArg<'_> {
    QueueArg { name, account: None }
}

/// Makes the calls of a plan for the queue called `queue`. `url` is empty if the plan creates the queue.
pub(super) fn carry_out(
    session: &mut Session,
    queue: &str,
    url: &str,
    calls: Vec<SetupCall>,
) -> Result<SetupResult, Failure> {
    let mut result = SetupResult {
        url: url.to_owned(),
        ..SetupResult::default()
    };

    for mut call in calls {
        if let Some(target) = call.dead_letters.take() {
            target.add_policy(&arn_of(session, &target.name)?, &mut call.attributes);
            result.redrive_policy = call.attributes.get("RedrivePolicy").cloned();
            result.dead_letters = Some(target);
        }

        let input = call.input(&result.url);
        let what = match call.action {
            SetupAction::Create => format!("cannot create queue {}", call.queue),
            SetupAction::Change => format!("cannot change queue {}", call.queue),
        };

        if call.is_dry_run {
            let dry_run = json!({ "Call": call.action.name(), "Input": input.to_string() });
            match session.exchange(&what, Action::DryRun, &dry_run, &input) {
                // Other SQS servers have no dry runs.
                Err(failure) if !failure.is_unknown_action() => return Err(failure),
                Ok(_) | Err(_) => {}
            }
        } else if call.action == SetupAction::Change {
            session.call(&what, Action::SetQueueAttributes, &input)?;
        } else if call.queue == queue {
            result.url = session.create_queue(queue, call.attributes)?;
        } else {
            result.new_dead_letter_url = Some(session.create_queue(&call.queue, call.attributes)?);
        }
    }
    Ok(result)
}

fn arn_of(session: &mut Session, name: &str) -> Result<String, Failure> {
    let url = session.queue_url(name)?;
    let what = format!("cannot read the attributes of queue {name}");
    let attributes = session.queue_attributes(&what, &url, &["QueueArn"])?;
    Ok(attributes.queue_arn.unwrap_or_default())
}

impl SetupResult {
    /// Renders a command's output, and adds whether the dead-letter queue was created. Standard output has only the URL
    /// of a new dead-letter queue, so that scripts can read URLs from it.
    pub(super) fn render(self, as_json: bool, mut document: Value, mut text: String) -> String {
        if let Some(DeadLetterTarget { name, exists, .. }) = self.dead_letters {
            document["dead_letter_queue"] = json!({ "name": name, "created": !exists });
            if exists && !as_json {
                complain(format!("note: the dead-letter queue {name} already exists"));
            }
        }

        if let Some(url) = self.new_dead_letter_url {
            text += &format!("{url}\n");
            document["dead_letter_queue_created"] = url.into();
        }
        text_or_json(as_json, &document, text)
    }
}
