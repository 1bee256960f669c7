//! A condition: the fields of a subject's document that the caller has confirmed.

use serde_json::{Map, Number, Value};

/// The expected values of some fields of a document.
#[derive(Debug)]
pub(super) struct Condition(pub(super) Map<String, Value>);

impl Condition {
    /// Returns the present values of the fields that differ from the condition. An absent field counts as null.
    pub(super) fn differences(&self, document: &Value) -> Map<String, Value> {
        let differing = self
            .0
            .iter()
            .filter(|(name, expected)| !is_met(expected, &document[name.as_str()]));
        differing
            .map(|(name, _)| (name.clone(), document[name.as_str()].clone()))
            .collect()
    }
}

/// Returns the limit, if `expected` has the form `{"at_most": 12}`.
pub(super) fn upper_bound(expected: &Value) -> Option<&Number> {
    let fields = expected.as_object().filter(|fields| fields.len() == 1)?;
    fields.get("at_most")?.as_number()
}

fn is_met(expected: &Value, present: &Value) -> bool {
    if let Some(bound) = upper_bound(expected) {
        return present.is_number() && present.as_f64() <= bound.as_f64();
    }

    match expected {
        Value::Object(fields) => {
            (present.is_object() || present.is_null())
                && fields
                    .iter()
                    .all(|(name, field)| is_met(field, &present[name.as_str()]))
        }
        // Documents leave out some lists when they are empty.
        Value::Array(items) if present.is_null() => items.is_empty(),
        Value::Array(items) => present.as_array().is_some_and(|present| {
            present.len() == items.len()
                && items
                    .iter()
                    .zip(present)
                    .all(|(item, present)| is_met(item, present))
        }),
        // JavaScript writes 2.0 as 2.
        Value::Number(number) if number.is_f64() || present.is_f64() => number.as_f64() == present.as_f64(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => expected == present,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_condition_is_a_subset_with_bounds() {
        for (expected, present, is_expected) in [
            (json!({ "a": 1 }), json!({ "a": 1, "b": 2 }), true),
            (json!({ "a": null }), json!({}), true),
            (json!({ "a": null }), json!({ "a": 0 }), false),
            (json!({ "a": { "b": "x" } }), json!({}), false),
            (json!({ "a": { "b": null } }), json!({ "a": 3 }), false),
            (json!({ "at_most": 12 }), json!(12), true),
            (json!({ "at_most": 12 }), json!(13), false),
            (json!({ "at_most": 12 }), json!(null), false),
            (json!(2), json!(2.0), true),
            (json!(u64::MAX), json!(u64::MAX - 1), false),
            (json!([]), json!(null), true),
            (json!([{ "a": 1 }]), json!([{ "a": 1, "b": 2 }]), true),
            (json!([{ "a": 1 }]), json!([{ "a": 1 }, { "a": 1 }]), false),
        ] {
            assert_eq!(
                is_met(&expected, &present),
                is_expected,
                "{expected} and {present}"
            );
        }
    }
}
