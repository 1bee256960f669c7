//! SNS calls that several verbs need.

use serde_json::{Value, json};

use crate::failure::{Failure, Kind};
use crate::operator::{items, text};
use crate::session::Session;
use crate::suggestion::suggestion;

impl Session {
    /// Calls an SNS action.
    pub(super) fn sns(&mut self, what: &str, action: &str, input: &Value) -> Result<Value, Failure> {
        self.query(what, "sns", action, input)
    }

    /// Returns the items of all pages of a list.
    pub(super) fn sns_list(
        &mut self,
        action: &str,
        mut input: Value,
        list: &str,
    ) -> Result<Vec<Value>, Failure> {
        let (what, mut all) = (format!("cannot list {}", list.to_lowercase()), Vec::new());
        loop {
            let page = self.sns(&what, action, &input)?;
            all.extend(items(&page, list).cloned());
            match page["NextToken"].as_str() {
                Some(token) => input["NextToken"] = token.into(),
                None => return Ok(all),
            }
        }
    }

    pub(super) fn topic_arns(&mut self) -> Result<Vec<String>, Failure> {
        let topics = self.sns_list("ListTopics", json!({}), "Topics")?;
        Ok(topics.iter().map(|topic| text(topic, "TopicArn")).collect())
    }

    /// Returns the ARN of a topic that is given by name or ARN.
    pub(super) fn topic_arn(&mut self, name: &str) -> Result<String, Failure> {
        if name.starts_with("arn:") {
            return Ok(name.to_owned());
        }
        let what = format!("cannot look up topic {name}");
        let arns = match self.topic_arns() {
            // A key that may only publish cannot list topics.
            Err(failure) if failure.kind == Kind::Auth && self.tenant().is_none() => {
                let caller = self.query(&what, "sts", "GetCallerIdentity", &json!({}))?;
                return Ok(format!(
                    "arn:aws:sns:{}:{}:{name}",
                    self.region(),
                    text(&caller, "Account")
                ));
            }
            listed => listed?,
        };
        arns.iter()
            .find(|arn| name_in(arn) == name)
            .cloned()
            .ok_or_else(|| {
                let hint = match suggestion(name, arns.iter().map(|arn| name_in(arn))) {
                    Some(near) => format!("did you mean {near}?"),
                    None => format!("create it: holdfast topic create {name}"),
                };
                Failure::new(Kind::NotFound, what, "the topic does not exist", hint)
            })
    }
}

/// Returns the name in the ARN of a topic or a queue.
pub(super) fn name_in(arn: &str) -> &str {
    arn.rsplit(':').next().unwrap_or(arn)
}

/// Adds attributes to the parameters of a call.
pub(super) fn add_attributes(input: &mut Value, attributes: &[(String, String)]) {
    for (number, (name, value)) in (1..).zip(attributes) {
        input[format!("Attributes.entry.{number}.key")] = name.as_str().into();
        input[format!("Attributes.entry.{number}.value")] = value.as_str().into();
    }
}

/// Makes a text that a client stored safe for one line of a terminal.
pub(super) fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}
