//! Preserves the exact JSON text of job payloads and outputs. A `serde_json::Value` cannot always hold that text,
//! because it rounds long numbers and rejects lone surrogates.
//!
//! The raw text of such a field is kept in a side field of the job, schedule or part, and is put back when the
//! document is printed.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use serde_json::{Value, json};

/// The side field of a document, which maps field names to their raw JSON text.
const ASIDE: &str = "$verbatim";

/// The fields of a JSON object, unparsed.
type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// Parses a response body, or returns null if the body is not JSON.
pub(crate) fn read(body: &[u8]) -> Value {
    let fields: Fields<'_> = serde_json::from_slice(body).unwrap_or_default();
    if fields.contains_key("payload_version") {
        return object(fields);
    }

    let parts = fields
        .get("parts")
        .map(|parts| serde_json::from_str::<Vec<Fields<'_>>>(parts.get()));
    if let Some(Ok(parts)) = parts
        && fields.contains_key("next")
    {
        let mut page = object(fields);
        page["parts"] = parts.into_iter().map(object).collect();
        return page;
    }
    serde_json::from_slice(body).unwrap_or_default()
}

/// Parses the fields of a job, a schedule or a part.
fn object(fields: Fields<'_>) -> Value {
    let mut document = json!({});
    for (name, text) in fields {
        let value = serde_json::from_str(text.get()).ok();
        if matches!(&*name, "payload" | "output") && value.as_ref().is_none_or(has_float) {
            // Removing line breaks is safe, because JSON allows them only between tokens.
            document[ASIDE][name] = text.get().replace(['\n', '\r'], "").into();
        } else {
            document[name] = value.unwrap_or_default();
        }
    }

    document
}

fn has_float(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.is_f64(),
        Value::Array(items) => items.iter().any(has_float),
        Value::Object(fields) => fields.values().any(has_float),
        Value::Null | Value::Bool(_) | Value::String(_) => false,
    }
}

/// Returns the raw JSON of a field that is kept in the side field.
pub(crate) fn field(document: &Value, name: &str) -> Option<String> {
    document[ASIDE][name].as_str().map(str::to_owned)
}

/// Adds a list of documents from [`read`] to `document`, so that [`write()`] puts back their raw fields too.
pub(crate) fn insert_list(document: &mut Value, name: &str, rows: Vec<Value>) {
    let rows: Vec<_> = rows.into_iter().map(write).collect();
    document[ASIDE][name] = format!("[{}]", rows.join(",")).into();
}

/// Serializes a document that [`read`] returned, with the raw fields put back.
pub(crate) fn write(mut document: Value) -> String {
    let aside = document.as_object_mut().and_then(|fields| fields.remove(ASIDE));
    let mut json = document.to_string();
    for (name, text) in aside.iter().filter_map(Value::as_object).flatten() {
        let text = text.as_str().unwrap_or("null");
        json.insert_str(json.len() - 1, &format!(",\"{name}\":{text}"));
    }
    json
}
