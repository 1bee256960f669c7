//! The output and the follow-ups that a successful job reports in addition to its result key.

use std::collections::BTreeSet;
use std::fmt;

use job_core::limits::OUTPUT_BYTES_MAX;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::values::error::JobError;
use crate::values::new_job::CALL_BYTES_MAX;
use crate::values::result::ResultRef;

const FOLLOW_UPS_MAX: usize = 100;

/// The output and the follow-ups of a job, as they are sent with its success.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Completion {
    /// The job's output, or null if there is none.
    pub output: Value,
    /// The follow-ups. Each has the fields of a submission, with the payload as text in `body`, plus `queue`.
    pub jobs: Vec<Value>,
    /// The output as text, if the handler supplied JSON text. The text is kept because a `Value` rounds long numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    output_text: Option<String>,
    /// The signals that the handler has read, which do not carry over to the continued job. Set only if a follow-up
    /// continues the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) continues_after: Option<BTreeSet<String>>,
    /// Whether the continuation keeps the job's options that the follow-up does not name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) keeps_options: bool,
    /// Whether a parent workflow awaits the output, in which case even a null output is sent.
    #[serde(skip)]
    pub(crate) returns: bool,
}

/// A [`Completion`] that the handler is still building.
#[derive(Clone, Default)]
pub(crate) struct Draft {
    pub(crate) completion: Completion,
    follow_up_bytes: usize,
    /// Whether a ledger has recorded the job. Later changes are rejected, because a crash would lose them.
    pub(crate) is_recorded: bool,
}

/// The record that a ledger stores for a finished job. A job without output or follow-ups uses the format of earlier
/// versions. Those versions cannot read `Whole`, so they fail the attempt and leave the job to a worker that can submit
/// the follow-ups.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Record {
    Whole {
        result: Option<ResultRef>,
        completion: Completion,
    },
    Result(ResultRef),
}

impl Completion {
    pub(crate) fn is_empty(&self) -> bool {
        self.output.is_null() && self.jobs.is_empty()
    }

    pub(crate) fn exact_output(&self) -> Option<&RawValue> {
        if self.output.is_null() {
            return self.returns.then_some(RawValue::NULL);
        }
        serde_json::from_str(self.output_text.as_deref()?).ok()
    }

    /// Returns the text that a ledger stores for a finished job.
    pub(crate) fn record(self, result: Option<ResultRef>) -> Option<String> {
        let record = if self.is_empty() {
            Record::Result(result?)
        } else {
            Record::Whole {
                result,
                completion: self,
            }
        };
        Some(serde_json::to_string(&record).expect("it is JSON already"))
    }

    pub(crate) fn read(record: Option<&str>) -> serde_json::Result<(Option<ResultRef>, Self)> {
        Ok(match record.map(serde_json::from_str).transpose()? {
            Some(Record::Whole { result, completion }) => (result, completion),
            Some(Record::Result(result)) => (Some(result), Self::default()),
            None => (None, Self::default()),
        })
    }
}

impl Draft {
    pub(crate) fn set_output(
        &mut self,
        output: serde_json::Result<Value>,
        text: Option<&str>,
    ) -> Result<(), JobError> {
        let invalid = |message: &dyn fmt::Display| JobError::permanent("invalid_output", message);
        let output = output.map_err(|error| invalid(&error))?;
        let text = text.map(compact);
        let bytes = text
            .as_ref()
            .map_or_else(|| output.to_string().len(), String::len);

        if bytes > OUTPUT_BYTES_MAX {
            return Err(invalid(&format!(
                "the output has {bytes} bytes, and the limit is 1 MiB; store it elsewhere and return its name"
            )));
        }
        if self.is_recorded && output != self.completion.output {
            return Err(invalid(&"call `set_output` before or inside the transaction"));
        }

        self.completion.output = output;
        self.completion.output_text = text;
        Ok(())
    }

    pub(crate) fn add_follow_up(&mut self, job: Value) -> Result<(), JobError> {
        let bytes = self.follow_up_bytes + job.to_string().len();
        let message = if self.is_recorded {
            "call `follow_up` before or inside the transaction"
        } else if self.completion.jobs.len() == FOLLOW_UPS_MAX || bytes > CALL_BYTES_MAX {
            "a job is limited to 100 follow-ups with 1 MiB in all"
        } else {
            self.follow_up_bytes = bytes;
            self.completion.jobs.push(job);
            return Ok(());
        };
        Err(JobError::permanent("invalid_follow_up", message))
    }
}

impl fmt::Debug for Completion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Completion({} follow-ups)", self.jobs.len())
    }
}

/// Removes the whitespace between the tokens of valid JSON.
fn compact(json: &str) -> String {
    let mut is_in_string = false;
    let mut is_escaped = false;
    let is_kept = |character: &char| {
        is_in_string ^= *character == '"' && !is_escaped;
        is_escaped = *character == '\\' && !is_escaped;
        is_in_string || !character.is_ascii_whitespace()
    };
    json.chars().filter(is_kept).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::result::Saved;

    #[test]
    fn only_a_record_without_a_completion_has_the_earlier_form() {
        let result = ResultRef {
            key: "a.csv".to_owned(),
            saved: Some(Saved::of("a")),
        };
        let whole = Completion {
            output: 42.into(),
            ..Completion::default()
        };
        for completion in [Completion::default(), whole] {
            for result in [None, Some(result.clone())] {
                let record = completion.clone().record(result.clone());
                let earlier = record
                    .as_deref()
                    .map(serde_json::from_str::<ResultRef>)
                    .transpose();
                assert_eq!(earlier.ok(), completion.is_empty().then(|| result.clone()));
                let read = Completion::read(record.as_deref()).unwrap();
                assert_eq!(read, (result, completion.clone()));
            }
        }
    }
}
