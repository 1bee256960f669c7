//! Validation and ordering of the queue tags that clients send.

use std::collections::{BTreeMap, BTreeSet};

use types::{QueueName, max_wait};
use wire::{Pairs, Text};

use crate::ApiError;

/// Maximum number of tags on a queue.
pub(crate) const TAGS_MAX: usize = 50;
/// Maximum length of a tag key, in characters.
pub const KEY_CHARACTERS_MAX: usize = 128;
/// Maximum length of a tag value, in characters.
pub const VALUE_CHARACTERS_MAX: usize = 256;

/// Prefix of the tag keys that AWS reserves.
const SYSTEM_PREFIX: &str = "aws:";

/// Tags as they are stored.
pub type Tags = Vec<(Box<str>, Box<str>)>;

/// Validates tag keys, and returns them without duplicates.
pub fn parse_keys(keys: &[Text<'_>], queue: &QueueName) -> Result<Vec<Box<str>>, ApiError> {
    keys.iter().try_for_each(|key| check_key(key))?;
    let keys: BTreeSet<&str> = keys.iter().map(Text::as_str).collect();
    check_count(keys.len(), queue)?;
    Ok(keys.into_iter().map(Box::from).collect())
}

/// Validates tags, and returns them sorted by key. If a key occurs twice, the last value wins.
pub fn parse(tags: &Pairs<'_, Text<'_>>, queue: &QueueName) -> Result<Tags, ApiError> {
    let mut parsed = BTreeMap::new();
    for (key, value) in &tags.0 {
        check_tag(key, value)?;
        check_setting(key, value)?;
        parsed.insert(Box::from(&**key), Box::from(&**value));
        check_count(parsed.len(), queue)?;
    }
    Ok(parsed.into_iter().collect())
}

/// Rejects new tags that would exceed the limit together with the queue's existing tags.
pub fn check_together(present: &Tags, added: &Tags, queue: &QueueName) -> Result<(), ApiError> {
    let keys: BTreeSet<&str> = present.iter().chain(added).map(|(key, _)| &**key).collect();
    check_count(keys.len(), queue)
}

/// Checks one tag.
pub fn check_tag(key: &str, value: &str) -> Result<(), ApiError> {
    check_key(key)?;
    check_lengths(key, value)
}

/// Checks the value of a tag that holds a setting of the queue. Any other tag passes.
pub fn check_setting(key: &str, value: &str) -> Result<(), ApiError> {
    if key == max_wait::TAG {
        max_wait::parse(value).map_err(|error| ApiError::InvalidParameterValue(error.to_string()))?;
    }
    Ok(())
}

/// Returns whether an existing queue's tags differ from those of a `CreateQueue` request. The acceptable wait counts
/// only if the request states it, so that setting it does not break a program that creates its queue at every start.
pub fn conflict(present: &Tags, requested: &Tags) -> bool {
    let states_wait = requested.iter().any(|(key, _)| &**key == max_wait::TAG);
    let compared = present
        .iter()
        .filter(|(key, _)| states_wait || &**key != max_wait::TAG);
    !requested.is_empty() && !compared.eq(requested)
}

/// Checks the lengths of a tag's key and value, for any kind of resource.
pub fn check_lengths(key: &str, value: &str) -> Result<(), ApiError> {
    check_key_length(key)?;
    if value.chars().count() > VALUE_CHARACTERS_MAX {
        return Err(ApiError::InvalidParameterValue(
            "Tag values must be between 0 and 256 characters in length.".to_owned(),
        ));
    }
    Ok(())
}

fn check_key(key: &str) -> Result<(), ApiError> {
    if key.starts_with(SYSTEM_PREFIX) {
        return Err(ApiError::InvalidParameterValue(
            "Caller is an end user and not allowed to mutate system tags".to_owned(),
        ));
    }
    check_key_length(key)
}

fn check_key_length(key: &str) -> Result<(), ApiError> {
    if (1..=KEY_CHARACTERS_MAX).contains(&key.chars().count()) {
        return Ok(());
    }
    Err(ApiError::InvalidParameterValue(
        "Tag keys must be between 1 and 128 characters in length.".to_owned(),
    ))
}

fn check_count(count: usize, queue: &QueueName) -> Result<(), ApiError> {
    if count <= TAGS_MAX {
        return Ok(());
    }
    Err(ApiError::InvalidParameterValue(format!(
        "Too many tags added for queue {queue}."
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_acceptable_wait_conflicts_only_with_a_request_that_states_another() {
        let of = |pairs: &[(&str, &str)]| -> Tags {
            let owned = pairs.iter().map(|&(key, value)| (key.into(), value.into()));
            owned.collect()
        };
        let present = of(&[(max_wait::TAG, "300"), ("team", "a")]);

        assert!(!conflict(&present, &of(&[])));
        assert!(!conflict(&present, &of(&[("team", "a")])));
        assert!(!conflict(&present, &present));
        assert!(conflict(&present, &of(&[("team", "b")])));
        assert!(conflict(&present, &of(&[(max_wait::TAG, "60"), ("team", "a")])));
    }

    #[test]
    fn tags_are_bounded_and_ordered() {
        let long_key = "k".repeat(129);
        let long_value = "v".repeat(257);
        let queue: QueueName = "q".parse().unwrap();
        let of = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter().map(|(k, v)| (Text::from(*k), Text::from(*v)));
            parse(&Pairs(pairs.collect()), &queue)
        };
        let expected: Tags = vec![("a".into(), "".into()), ("b".into(), "2".into())];
        assert_eq!(of(&[("b", "1"), ("a", ""), ("b", "2")]), Ok(expected));
        assert!(of(&[("", "v")]).is_err());
        assert!(of(&[("aws:owner", "v")]).is_err());
        assert!(of(&[(&long_key, "v")]).is_err());
        assert!(of(&[("k", &long_value)]).is_err());
        let many: Vec<String> = (0..=TAGS_MAX).map(|at| format!("k{at}")).collect();
        let many: Vec<(&str, &str)> = many.iter().map(|key| (key.as_str(), "v")).collect();
        let fifty = of(&many[..TAGS_MAX]).unwrap();
        assert!(of(&many).is_err());
        assert!(check_together(&fifty, &of(&many[..1]).unwrap(), &queue).is_ok());
        assert!(check_together(&fifty, &of(&many[TAGS_MAX..]).unwrap(), &queue).is_err());
    }
}
