//! Reads a type that requests and responses share. The type rejects unknown fields, which a response may have.

use serde::de::{DeserializeOwned, Error, Visitor};
use serde::{Deserialize, Deserializer, forward_to_deserialize_any};
use serde_json::{Map, Value};

/// Reads an optional struct, ignoring the fields that a newer server has added.
pub(crate) fn deserialize<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let object = Option::<Map<String, Value>>::deserialize(deserializer)?;
    let read = object.map(|object| T::deserialize(KnownFields(object)));
    read.transpose().map_err(Error::custom)
}

struct KnownFields(Map<String, Value>);

impl<'de> Deserializer<'de> for KnownFields {
    type Error = serde_json::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> serde_json::Result<V::Value> {
        Value::Object(self.0).deserialize_any(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        mut self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> serde_json::Result<V::Value> {
        self.0.retain(|name, _| fields.contains(&name.as_str()));
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::routes::JobWithTimeline;

    #[test]
    fn a_job_from_a_newer_server_is_read() {
        let job = json!({
            "state": "archived", "priority": 1, "payload": { "a": 1 }, "unread": 2,
            "backoff": { "first_seconds": 3, "curve": "linear" }, "progress": { "text": "half", "unit": "rows" },
        });
        let job: JobWithTimeline = serde_json::from_value(job).unwrap();

        assert_eq!(job.state, "archived");
        assert_eq!(job.workflow().unread, Some(2));
        assert_eq!(job.options.backoff.unwrap().first_seconds, Some(3));
        assert_eq!(job.progress.as_ref().unwrap().text.as_deref(), Some("half"));
    }
}
