//! The format in which all libraries record values: plain JSON, or an envelope that names the types that JSON lacks.
//!
//! Serde restores a value from its Rust type, so this library writes an envelope only around a job's handle, and
//! around an object that could be mistaken for an envelope.

use std::any::type_name;
use std::collections::BTreeMap;

use ::client::FiniteValue;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Error, Result, Value, json};

use crate::values::shape::Shape;

const MARK: &str = "$holdfast";
const JOB_TYPE: &str = "job";
/// The members of a recorded handle. Only a recorded submission that found its job on the server has `known`.
const HANDLE_FIELDS: [&str; 3] = ["queue", "id", "known"];
/// Types of other languages whose JSON form is the form that serde expects for the Rust equivalent.
const PLAIN_TYPES: [&str; 11] = [
    "decimal",
    "datetime",
    "date",
    "time",
    "uuid",
    "tuple",
    "set",
    "frozenset",
    "frozendict",
    "undefined",
    JOB_TYPE,
];

#[derive(Deserialize)]
struct Envelope<'a> {
    #[serde(rename = "$holdfast")]
    version: u32,
    #[serde(borrow)]
    value: &'a RawValue,
    types: Vec<(IgnoredAny, String)>,
}

/// The result of a step, whose type may be erased.
pub(crate) trait Recordable {
    /// Encodes the result with [`encode_faithfully`].
    fn to_record(&self) -> Result<Box<RawValue>>;
}

impl<T: Serialize + DeserializeOwned> Recordable for T {
    fn to_record(&self) -> Result<Box<RawValue>> {
        encode_faithfully(self)
    }
}

impl Recordable for Box<dyn Recordable> {
    fn to_record(&self) -> Result<Box<RawValue>> {
        (**self).to_record()
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Result<Box<RawValue>> {
    let json = to_raw_value(&FiniteValue(value))?;
    enclose(json.get()).map_or(Ok(json), RawValue::from_string)
}

/// Encodes like [`encode`], but fails if decoding would return a different value.
fn encode_faithfully<T: Serialize + DeserializeOwned>(value: &T) -> Result<Box<RawValue>> {
    let json = encode(value)?;
    let failed = |what: String| Error::custom(format!("{what} (the type is {})", type_name::<T>()));

    let decoded: T = decode(json.get()).map_err(|error| failed(format!("it cannot be decoded: {error}")))?;
    match Shape::new(value)?.difference(&Shape::new(&decoded)?) {
        Some(place) => Err(failed(format!("result{place} would change in JSON"))),
        None => Ok(json),
    }
}

/// Wraps JSON in an envelope if it could be mistaken for an envelope. Returns `None` otherwise.
pub(crate) fn enclose(json: &str) -> Option<String> {
    let members = || serde_json::from_str::<BTreeMap<String, IgnoredAny>>(json);
    let has_mark = json.contains(MARK) && members().is_ok_and(|members| members.contains_key(MARK));
    has_mark.then(|| format!(r#"{{"{MARK}":1,"value":{json},"types":[]}}"#))
}

/// Gives the type `job` to each object in the encoded value whose `queue` and `id` satisfy `is_handle`, so that other
/// libraries restore a handle too.
pub(crate) fn mark_handles(
    encoded: Box<RawValue>,
    is_handle: &dyn Fn(&str, &str) -> bool,
) -> Result<Box<RawValue>> {
    let json = open(encoded.get())?;
    let mut types = Vec::new();
    find_handles(
        &serde_json::from_str(json)?,
        &mut Vec::new(),
        is_handle,
        &mut types,
    );
    if types.is_empty() {
        return Ok(encoded);
    }

    let types = Value::from(types);
    RawValue::from_string(format!(r#"{{"{MARK}":1,"value":{json},"types":{types}}}"#))
}

fn find_handles(
    value: &Value,
    path: &mut Vec<Value>,
    is_handle: &dyn Fn(&str, &str) -> bool,
    types: &mut Vec<Value>,
) {
    if let (Some(queue), Some(id)) = (value["queue"].as_str(), value["id"].as_str())
        && value
            .as_object()
            .is_some_and(|members| members.keys().all(|name| HANDLE_FIELDS.contains(&name.as_str())))
        && is_handle(queue, id)
    {
        return types.push(json!([path, JOB_TYPE]));
    }

    let items = value.as_array().into_iter().flatten().enumerate();
    let items = items.map(|(index, item)| (Value::from(index), item));
    let members = value.as_object().into_iter().flatten();
    let members = members.map(|(name, member)| (Value::from(name.as_str()), member));
    for (key, inner) in items.chain(members) {
        path.push(key);
        find_handles(inner, path, is_handle, types);
        path.pop();
    }
}

pub(crate) fn decode<T: DeserializeOwned>(json: &str) -> Result<T> {
    let json = open(json)?;
    if has_inexact_float(json) {
        return serde_json::from_value(exact_value(json)?);
    }
    serde_json::from_str(json)
}

/// Parses JSON with exact floats. serde_json may change the last bit of a float unless the program enables
/// `float_roundtrip`.
pub(crate) fn exact_value(json: &str) -> Result<Value> {
    let mut value = serde_json::from_str(json)?;
    correct_floats(&mut value, serde_json::from_str(json)?)?;
    Ok(value)
}

fn correct_floats(value: &mut Value, json: &RawValue) -> Result<()> {
    match value {
        Value::Number(number) if number.is_f64() => {
            *value = json.get().parse::<f64>().map_err(Error::custom)?.into();
        }
        Value::Array(items) => {
            for (item, json) in items
                .iter_mut()
                .zip(serde_json::from_str::<Vec<&RawValue>>(json.get())?)
            {
                correct_floats(item, json)?;
            }
        }
        Value::Object(members) => {
            for (name, json) in serde_json::from_str::<BTreeMap<String, &RawValue>>(json.get())? {
                correct_floats(&mut members[&name], json)?;
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
    Ok(())
}

/// Returns whether serde_json would parse any float in `json` inexactly. Strings are searched too, since a false
/// positive only costs time.
fn has_inexact_float(json: &str) -> bool {
    let words = json.split([',', ':', '[', ']', '}', ' ', '\n']);
    let mut floats = words.filter(|word| {
        word.starts_with(|first: char| first == '-' || first.is_ascii_digit())
            && word.contains(['.', 'e', 'E'])
    });
    floats.any(|word| serde_json::from_str::<f64>(word).is_ok_and(|float| word.parse() != Ok(float)))
}

fn open(json: &str) -> Result<&str> {
    if !json.starts_with('{') || !json.contains(MARK) {
        return Ok(json);
    }
    let Ok(Envelope {
        version: 1,
        value,
        types,
    }) = serde_json::from_str(json)
    else {
        return Ok(json);
    };

    match types
        .iter()
        .find(|(_, name)| !PLAIN_TYPES.contains(&name.as_str()))
    {
        Some((_, name)) => Err(Error::custom(format!(
            "another library has recorded a value of the type {name}, which this one cannot restore"
        ))),
        None => Ok(value.get()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use serde_json::json;

    use super::*;

    #[test]
    fn floats_sets_and_objects_like_an_envelope_survive() {
        let floats: Vec<f64> = (1..2_000).map(|number| f64::from(number).sqrt() / 7.0).collect();
        let value = (floats, (0..100).collect::<HashSet<u32>>());
        let json = encode_faithfully(&value).unwrap();
        assert_eq!(decode::<(Vec<f64>, HashSet<u32>)>(json.get()).unwrap(), value);

        let lookalike = json!({ "$holdfast": 1, "value": 2, "types": [] });
        let json = encode_faithfully(&lookalike).unwrap();
        assert_eq!(decode::<Value>(json.get()).unwrap(), lookalike);
    }

    #[test]
    fn a_type_of_another_language_is_read_only_if_its_json_is_the_value() {
        let read = |name: &str| {
            let envelope = json!({ "$holdfast": 1, "value": ["20"], "types": [[[0], name]] });
            decode::<Vec<String>>(&envelope.to_string())
        };
        assert_eq!(read("decimal").unwrap(), ["20"]);
        assert_eq!(read("frozendict").unwrap(), ["20"]);
        assert!(read("bytes").unwrap_err().to_string().contains("bytes"));
    }
}
