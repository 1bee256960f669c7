//! The rules behind the errors of the calls about jobs and archives that the control port passes on. The sentences of
//! those errors state their rules already, so the control port adds only the rule's name and the field.

use api_core::JobRefusal;
use client::{detail_of, field_of};
use queue_core::TopicError;
use serde_json::{Value, json};
use types::limits;

use crate::protocol::rule::Rule;

/// Adds `field`, `rule` and `values` to the body of a call's error response, as far as they are known.
pub(crate) fn with_broken_rule(body: String) -> String {
    let mut document: Value = serde_json::from_str(&body).unwrap_or_default();
    let Some(error) = document.get_mut("error").and_then(Value::as_object_mut) else {
        return body;
    };

    let text = |name: &str| {
        error
            .get(name)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    let code = text("code");
    let message = text("message");

    let field = field_of(&code, &message);
    let rule = field.as_deref().and_then(|field| of_field(field, &message));
    let is_before_archive = error.contains_key("archive_begins");
    let rule = rule
        .or_else(|| of_sentence(&message))
        .or_else(|| is_before_archive.then(|| Rule::new("before_archive").at("/from")));

    if let Some(field) = field.or_else(|| rule.as_ref()?.field.clone()) {
        error.entry("field").or_insert(json!(field));
    }
    if let Some(rule) = rule {
        error.insert("rule".to_owned(), json!(rule.name));
        error.insert("values".to_owned(), json!(rule.values));
    }
    document.to_string()
}

/// Returns the rule that a call's message about an invalid field states, if the rule is known.
pub(crate) fn of_invalid_field(message: &str) -> Option<Rule> {
    let field = field_of("invalid", message)?;
    Some(of_field(&field, message)?.at(field))
}

fn of_field(field: &str, message: &str) -> Option<Rule> {
    Some(match field.rsplit('/').next()? {
        // The id of a topic's replay is a UUID instead.
        "id" if field.starts_with("/jobs/") => Rule::new("job_id"),
        "kind" => Rule::new("job_kind"),
        "name" => Rule::new("schedule_name"),
        "group" => Rule::new("group").with_max(limits::GROUP_ID_BYTES_MAX),
        "cron" => Rule::new("cron").with_detail(detail_of(message)),
        "timezone" => Rule::new("timezone"),
        "retention" => Rule::new("retention"),
        "from_step" => Rule::new("from_step"),
        "from" | "to" => Rule::new("time"),
        _ => return None,
    })
}

/// Recognises an error by its sentence.
pub(super) fn of_sentence(message: &str) -> Option<Rule> {
    // This sentence names a time.
    if message.starts_with("An EndingPoint pauses the subscription") {
        return Some(Rule::new("replay_paused"));
    }

    let rules = [
        (JobRefusal::OtherSignal.to_string(), Rule::new("signal_sent")),
        (JobRefusal::Undone.to_string(), Rule::new("undone")),
        (JobRefusal::KeyTaken.to_string(), Rule::new("unique_key_taken")),
        (JobRefusal::Expired.to_string(), Rule::new("job_expired")),
        (JobRefusal::NoReplay.to_string(), Rule::new("operation_ended")),
        (TopicError::NoArchive.to_string(), Rule::new("no_archive")),
        (TopicError::NotReceiving.to_string(), Rule::new("not_receiving")),
        (TopicError::ReplayRunning.to_string(), Rule::new("archive_in_use")),
        (TopicError::ReplayEnding.to_string(), Rule::new("replay_ending")),
        (
            TopicError::TooManySubscriptions.to_string(),
            Rule::new("topic_full"),
        ),
        (TopicError::TooLarge.to_string(), Rule::new("topic_full")),
        (TopicError::NoSuchTopic.to_string(), Rule::new("no_topic")),
        (TopicError::NoSuchSubscription.to_string(), Rule::new("no_topic")),
        (
            TopicError::StartsInFuture.to_string(),
            Rule::new("replay_in_future").at("/from"),
        ),
        (
            TopicError::EndsBeforeStart.to_string(),
            Rule::new("replay_ends_early").at("/to"),
        ),
    ];

    let message = message.trim_end_matches('.');
    let mut rules = rules.into_iter();
    let (_, rule) =
        rules.find(|(sentence, _)| message.eq_ignore_ascii_case(sentence.trim_end_matches('.')))?;
    Some(rule)
}

#[cfg(test)]
mod tests {
    use api_core::ApiError;
    use queue_core::QueueError;

    use super::*;

    fn explained(code: &str, message: &str) -> Value {
        let body = json!({ "error": { "code": code, "message": message } });
        let document: Value = serde_json::from_str(&with_broken_rule(body.to_string())).unwrap();
        document["error"].clone()
    }

    #[test]
    fn the_error_of_a_job_in_a_batch_points_into_the_batch() {
        let message = "jobs[2]: Value a b for parameter id is invalid. Reason: must have 1 to 128 letters";
        let error = explained("invalid", message);
        assert_eq!(error["field"], "/jobs/2/id");
        assert_eq!(error["rule"], "job_id");
        assert_eq!(error["message"], message);
    }

    #[test]
    fn a_fixed_sentence_gets_its_rule_and_field() {
        let message = ApiError::from(QueueError::Topic(TopicError::EndsBeforeStart)).to_string();
        let error = explained("invalid", &message);
        assert_eq!(error["rule"], "replay_ends_early");
        assert_eq!(error["field"], "/to");
    }

    #[test]
    fn a_body_without_an_error_is_unchanged() {
        assert_eq!(with_broken_rule("not JSON".to_owned()), "not JSON");
    }
}
