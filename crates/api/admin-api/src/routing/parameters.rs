//! Rejection of parameters that an endpoint does not have. Otherwise a misspelt filter or `dry_run` would be ignored.

use std::collections::BTreeMap;

use axum::body::Bytes;
use http::Uri;
use serde::de::value::Error;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{read, unreadable};

/// Rejects a query parameter that is not a field of the struct `Q`.
pub(crate) fn check_query<Q: DeserializeOwned>(uri: &Uri) -> Result<(), AdminAnswer> {
    let query = uri.query().unwrap_or_default();
    form_urlencoded::parse(query.as_bytes()).try_for_each(|(name, _)| check_name(&name, field_names::<Q>()))
}

/// Rejects any body other than `{}` and `null`, for an endpoint that takes no body.
pub(crate) fn check_no_members(body: &Bytes) -> Result<(), AdminAnswer> {
    let members: Option<BTreeMap<String, IgnoredAny>> = read(body)?;
    members
        .unwrap_or_default()
        .keys()
        .try_for_each(|name| check_name(name, &[]))
}

fn check_name(name: &str, known: &'static [&'static str]) -> Result<(), AdminAnswer> {
    if known.contains(&name) {
        return Ok(());
    }
    Err(unreadable(Error::unknown_field(name, known).to_string()))
}

/// Returns the names of a struct's fields. A struct with a flattened field has no such list, and so accepts no name.
fn field_names<T: DeserializeOwned>() -> &'static [&'static str] {
    let mut names: &'static [&'static str] = &[];
    // The recorder has no values, so deserialization always fails.
    let _ = T::deserialize(FieldRecorder(&mut names));
    names
}

/// A deserializer that only records the field names that a struct expects.
struct FieldRecorder<'a>(&'a mut &'static [&'static str]);

impl<'de> Deserializer<'de> for FieldRecorder<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("the recorder has no values"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        *self.0 = fields;
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
