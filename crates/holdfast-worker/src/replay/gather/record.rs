//! The step that records how the child jobs of a `gather` ended, in the format that all worker libraries share.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use serde_json::value::to_raw_value;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::legacy::LegacyRecord;
use crate::client::part::{NewChild, NewStep, Part, PartError};
use crate::replay::child::{CheckedGather, FailedChild, child_failed, reject_lost};
use crate::values::error::JobError;
use crate::values::recorded::exact_value;

const DIGEST_DIGITS: usize = 8;

#[derive(Deserialize)]
#[serde(untagged)]
enum Record {
    Groups {
        failed: Vec<Group>,
        /// The digests of the children, which a stored record may lack.
        digests: Option<String>,
    },
    Legacy(LegacyRecord),
}

#[derive(Deserialize)]
struct Group {
    state: String,
    code: Option<String>,
    places: Vec<usize>,
}

/// Builds the step that records which child jobs of a finished `gather` failed.
pub(crate) fn write(gather: &CheckedGather, children: &[Part]) -> NewStep {
    let mut groups: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (place, child) in children
        .iter()
        .enumerate()
        .filter(|(_, child)| child.has_failed())
    {
        let code = child.error.as_ref().map(|error| &error.code);
        groups.entry((&child.state, code)).or_default().push(place);
    }

    let fails = !gather.allows_failures && !groups.is_empty();
    let group = |((state, code), places)| json!({ "state": state, "code": code, "places": places });
    let mut record = json!({
        "count": children.len(),
        "digests": gather.children.iter().map(digest).collect::<String>(),
        "failed": groups.into_iter().map(group).collect::<Value>(),
    });

    let error = fails.then(|| child_failed(children));
    if let Some(error) = &error {
        (record["code"], record["message"]) = (error.code().into(), error.message().into());
    }

    let output = to_raw_value(&record).expect("it is JSON already");
    NewStep {
        gather: true,
        failed: error.and_then(|error| error.code().map(str::to_owned)),
        ..NewStep::new(&gather.wait.name, output, Duration::ZERO)
    }
}

/// Applies a `gather` record to the child jobs, restoring their states from when the `gather` ended. A failed child may
/// have been replayed since.
pub(crate) fn apply(
    record: &Part,
    gather: &CheckedGather,
    mut children: Vec<Part>,
) -> Result<Vec<Part>, JobError> {
    reject_lost(record)?;
    let record: Record = record.output().map_err(|_| {
        let message = format!(
            "an earlier run recorded a step named {}; give the gather another name",
            record.name
        );
        JobError::permanent("job_conflict", message)
    })?;

    if let Record::Groups {
        digests: Some(digests),
        ..
    } = &record
    {
        check_digests(gather, digests)?;
    }
    gather.check_count(children.len())?;

    for FailedChild { place, state, code } in record.failures() {
        let Some(child) = children.get_mut(place) else {
            continue;
        };
        match state {
            Some(state) => state.clone_into(&mut child.state),
            None if child.has_failed() => {}
            None => "quarantined".clone_into(&mut child.state),
        }
        if state.is_some() || code.is_some() {
            child.error = code.map(|code| PartError {
                code: code.to_owned(),
                message: None,
            });
        }
    }

    children.iter().try_for_each(reject_lost)?;
    Ok(children)
}

impl Record {
    fn failures(&self) -> Vec<FailedChild<'_>> {
        match self {
            Self::Groups { failed, .. } => failed.iter().flat_map(Group::failures).collect(),
            Self::Legacy(record) => record.failures(),
        }
    }
}

impl Group {
    fn failures(&self) -> impl Iterator<Item = FailedChild<'_>> {
        self.places.iter().map(|place| FailedChild {
            place: *place,
            state: Some(&self.state),
            code: self.code.as_deref(),
        })
    }
}

/// Fails if the children were reordered, because a child would then get another child's output. A changed payload is
/// allowed, since a deploy may cause that.
fn check_digests(gather: &CheckedGather, digests: &str) -> Result<(), JobError> {
    let recorded: Vec<&[u8]> = digests.as_bytes().chunks(DIGEST_DIGITS).collect();
    gather.check_count(recorded.len())?;

    let all: BTreeSet<&[u8]> = recorded.iter().copied().collect();
    for (child, recorded) in gather.children.iter().zip(recorded) {
        let digest = digest(child);
        if digest.as_bytes() != recorded && all.contains(digest.as_bytes()) {
            let message = format!(
                "the child {} had another place before; make the list in a step",
                child.name
            );
            return Err(JobError::permanent("job_conflict", message));
        }
    }
    Ok(())
}

fn digest(child: &NewChild) -> String {
    let body = child.job["body"].as_str().unwrap_or_default();
    let mut payload = exact_value(body).unwrap_or_else(|_| body.into());
    drop_fractions(&mut payload);
    payload.sort_all_objects();

    let version = child.job["payload_version"].as_u64().unwrap_or(1);
    let hash = Sha256::digest(json!([child.job["kind"], version, payload]).to_string());
    hex::encode(&hash[..DIGEST_DIGITS / 2])
}

/// Converts whole floats to integers. JavaScript cannot tell `1.0` from `1`, and all libraries must compute the same
/// digest.
fn drop_fractions(value: &mut Value) {
    match value {
        Value::Number(number) => {
            let float = if number.is_f64() { number.as_f64() } else { None };
            if let Some(whole) = float.filter(|float| float.fract() == 0.0 && float.abs() < i64::MAX as f64) {
                *value = (whole as i64).into();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(drop_fractions),
        Value::Object(members) => members.values_mut().for_each(drop_fractions),
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::client::part::{PartType, Wait, WaitKind};
    use crate::replay::child::code_of;

    fn gather(count: u32) -> CheckedGather {
        let child = |number: u32| NewChild {
            name: format!("all.{number}"),
            job: json!({ "kind": "a", "body": number.to_string() }),
            random_id: true,
        };
        CheckedGather {
            wait: Wait::new("all", WaitKind::Gather, 1),
            children: (0..count).map(child).collect(),
            allows_failures: true,
            cancels_children: false,
        }
    }

    /// Returns the code of each failed place, for children that have all succeeded since.
    fn codes(record: &str, gather: &CheckedGather) -> Result<Vec<Option<String>>, JobError> {
        let mut step = Part::new(PartType::Step, "all", "succeeded");
        step.output = Some(serde_json::from_str(record).unwrap());
        let children = vec![Part::new(PartType::Child, "a", "succeeded"); gather.children.len()];
        let code = |child: &Part| child.has_failed().then(|| code_of(child).to_owned());
        Ok(apply(&step, gather, children)?.iter().map(code).collect())
    }

    #[test]
    fn the_records_of_all_libraries_of_0_2_0_are_read() {
        for (record, code) in [
            (
                r#"{"failed":[{"state":"quarantined","code":"zero","places":[4]}]}"#,
                "zero",
            ),
            (r#"{"failed_bits":"10"}"#, "quarantined"),
            (r#"{"failed":"....0","errors":[["quarantined","zero"]]}"#, "zero"),
            (r#"{"codes":["zero"],"places":"....0"}"#, "zero"),
        ] {
            let expected = [None, None, None, None, Some(code.to_owned())];
            assert_eq!(codes(record, &gather(5)).unwrap(), expected, "{record}");
        }
    }

    #[test]
    fn a_payload_may_change_but_not_its_place() {
        let mut gather = gather(2);
        let record = write(&gather, &vec![Part::new(PartType::Child, "a", "succeeded"); 2]).output;
        gather.children[0].job["body"] = "7".into();
        assert!(codes(record.get(), &gather).is_ok());
        gather.children[0].job["body"] = "1.0".into();
        assert_eq!(
            codes(record.get(), &gather).unwrap_err().code(),
            Some("job_conflict")
        );
    }
}
