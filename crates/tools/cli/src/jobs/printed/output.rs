//! The output of a command about jobs.

use serde_json::{Value, json};

use crate::connection::operator::with_schema;
use crate::connection::request::Answer;
use crate::connection::session::Session;
use crate::display::shell::option;
use crate::jobs::fields::merge;

/// The output of a command, both as a JSON document and as human-readable text.
pub(in crate::jobs) struct Output {
    schema: &'static str,
    document: Value,
    text: String,
}

impl Output {
    pub(in crate::jobs) const fn new(schema: &'static str, text: String, document: Value) -> Self {
        Self {
            schema,
            document,
            text,
        }
    }

    /// Creates the output from a server response, whose JSON is passed through unchanged.
    pub(in crate::jobs) fn from_response<T>(
        schema: &'static str,
        answer: Answer<T>,
        print: fn(&T) -> String,
    ) -> Self {
        Self::new(schema, print(&answer.reply), answer.document)
    }

    /// Returns whether the output is a list with at least one job.
    pub(in crate::jobs) fn has_jobs(&self) -> bool {
        self.document["jobs"].get(0).is_some()
    }

    pub(in crate::jobs) fn render(mut self, session: &Session, as_json: bool) -> String {
        if !as_json {
            return self.text;
        }
        if let Some(tenant) = session.tenant() {
            merge(&mut self.document, json!({ "tenant": tenant }));
        }
        with_schema(self.schema, self.document)
    }
}

/// Returns the `--tenant` option that makes a suggested command run in the current account, or an empty string if no
/// option is needed.
pub(in crate::jobs) fn tenant_option(session: &Session) -> String {
    session
        .tenant()
        .map_or_else(String::new, |tenant| format!(" {}", option("tenant", &tenant)))
}
