//! The last stored field of a job, which also carries its extras.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{Extras, Lease};

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Tail {
    /// The lease of the worker that last reported an outcome, if the job has not been delivered since. That worker may
    /// repeat its report.
    pub(crate) settled_by: Option<Lease>,
    pub(crate) extras: Extras,
}

/// The stored form of [`Tail`]. The first two variants are encoded like an `Option<Lease>`, which is all that a job
/// stores here below feature level 15.
#[derive(Serialize, Deserialize)]
enum TailFormat<E> {
    Open,
    Settled(Lease),
    Extended(Option<Lease>, E),
}

impl Serialize for Tail {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let stored = match self.settled_by {
            settled_by if !self.extras.is_empty() => TailFormat::Extended(settled_by, &self.extras),
            None => TailFormat::Open,
            Some(lease) => TailFormat::Settled(lease),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Tail {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (settled_by, extras) = match TailFormat::<Extras>::deserialize(deserializer)? {
            TailFormat::Open => (None, Extras::default()),
            TailFormat::Settled(lease) => (Some(lease), Extras::default()),
            TailFormat::Extended(settled_by, extras) => (settled_by, extras),
        };
        Ok(Self { settled_by, extras })
    }
}
