//! Messages about partitions that are unavailable, and therefore missing from a response.

use serde::Deserialize;
use serde_json::Value;

use crate::invocation::failure::{Failure, Kind};

/// The field in which an admin API response lists the partitions that it leaves out.
const MISSING: &str = "missing_partitions";
/// The hint for an unavailable partition.
pub(crate) const HINT: &str = "find the reason: holdfast partition list";

/// Returns a sentence saying that these partitions are unavailable, or `None` if the list is empty.
pub(crate) fn unavailable(partitions: &[u32]) -> Option<String> {
    let numbers: Vec<_> = partitions.iter().map(u32::to_string).collect();
    Some(match numbers.split_last()? {
        (only, []) => format!("partition {only} is unavailable"),
        (last, others) => format!("partitions {} and {last} are unavailable", others.join(", ")),
    })
}

/// Works like [`unavailable`] for a JSON array.
fn sentence(numbers: &Value) -> Option<String> {
    unavailable(&Vec::deserialize(numbers).ok()?)
}

/// Returns whether a response leaves out partitions.
pub(crate) fn is_partial(answer: &Value) -> bool {
    sentence(&answer[MISSING]).is_some()
}

/// Returns the warning for a response that leaves out partitions.
pub(crate) fn warning(answer: &Value) -> Option<String> {
    let unavailable = sentence(&answer[MISSING])?;
    Some(format!("warning: this is incomplete, because {unavailable}"))
}

/// Copies the list of missing partitions from a response to a document that was derived from the response.
pub(crate) fn carry_over(answer: &Value, document: &mut Value) {
    if let Some(missing) = answer.get(MISSING) {
        document[MISSING] = missing.clone();
    }
}

/// Fails if a response leaves out partitions, for callers that draw conclusions from the absence of an item.
pub(crate) fn require_whole(answer: &Value, what: &str) -> Result<(), Failure> {
    match sentence(&answer[MISSING]) {
        Some(cause) => Err(Failure::new(Kind::Unavailable, what, cause, HINT)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sentence_names_every_partition() {
        for (numbers, expected) in [
            (json!(null), None),
            (json!([]), None),
            (json!([2]), Some("partition 2 is unavailable")),
            (json!([0, 2, 7]), Some("partitions 0, 2 and 7 are unavailable")),
        ] {
            assert_eq!(sentence(&numbers).as_deref(), expected);
        }
    }
}
