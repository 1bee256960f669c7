//! The tags of a queue, packed into one string, because thousands of small allocations would let an account fragment
//! the heap.

use std::collections::BTreeMap;

/// Prefix of the keys of tags that hold the server's own records. Clients do not see these tags, and cannot set or
/// remove them, because SQS reserves `aws:`.
pub(crate) const INTERNAL_PREFIX: &str = "aws:holdfast:";

/// Keys and values, in the order of the keys.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Tags {
    text: Box<str>,
    /// The lengths of each key and its value.
    lengths: Box<[(usize, usize)]>,
}

impl Tags {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.lengths.iter().scan(&*self.text, |rest, (key, value)| {
            let (tag, next) = rest.split_at(key + value);
            *rest = next;
            Some(tag.split_at(*key))
        })
    }

    /// Returns the tags that clients see.
    pub(crate) fn public(&self) -> impl Iterator<Item = (&str, &str)> {
        self.iter().filter(|(key, _)| !key.starts_with(INTERNAL_PREFIX))
    }

    /// Adds tags, or replaces their values.
    pub(crate) fn set(&mut self, tags: &[(Box<str>, Box<str>)]) {
        let new = tags.iter().map(|(key, value)| (&**key, &**value));
        *self = self.iter().chain(new).collect();
    }

    pub(crate) fn remove(&mut self, keys: &[Box<str>]) {
        let mut tags: BTreeMap<_, _> = self.iter().collect();
        for key in keys {
            tags.remove(&**key);
        }
        *self = tags.into_iter().collect();
    }
}

/// Collects tags. If a key occurs several times, the last value wins.
impl<'a> FromIterator<(&'a str, &'a str)> for Tags {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a str)>>(tags: I) -> Self {
        let mut sorted = BTreeMap::new();
        sorted.extend(tags);
        let texts: Vec<_> = sorted.iter().flat_map(|(key, value)| [*key, *value]).collect();
        Self {
            text: texts.concat().into(),
            lengths: sorted
                .iter()
                .map(|(key, value)| (key.len(), value.len()))
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text() -> impl Strategy<Value = Box<str>> {
        "[aé😀]{0,2}".prop_map(String::into_boxed_str)
    }

    proptest! {
        #[test]
        fn tags_behave_like_a_map(
            steps in prop::collection::vec((prop::collection::vec((text(), text()), 0..6), prop::collection::vec(text(), 0..3)), 0..8)
        ) {
            let mut tags = Tags::default();
            let mut model = BTreeMap::new();
            for (set, removed) in steps {
                tags.set(&set);
                model.extend(set);
                tags.remove(&removed);
                model.retain(|key, _| !removed.contains(key));
                prop_assert!(tags.iter().eq(model.iter().map(|(key, value)| (&**key, &**value))));
            }
        }
    }
}
