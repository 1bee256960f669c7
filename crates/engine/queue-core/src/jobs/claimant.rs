//! The worker that makes a claim, and its stored form.

use std::sync::Arc;

use job_core::{Hooks, Word};

use crate::base::codec::{DecodeError, Decoder, put_postcard};

/// A worker that claims jobs, as it describes itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claimant {
    /// The worker's name.
    pub name: Word,
    /// The worker's failure hooks, if any. Requires feature level 27.
    pub hooks: Option<Arc<Hooks>>,
}

impl From<Word> for Claimant {
    fn from(name: Word) -> Self {
        Self { name, hooks: None }
    }
}

impl Claimant {
    /// Returns whether the worker has a failure hook for jobs of this kind.
    pub fn has_hook_for(&self, kind: Option<&Word>) -> bool {
        self.hooks.as_ref().is_some_and(|hooks| hooks.covers(kind))
    }

    /// Appends one block with the number of the claim, the worker's name, and its hooks if it has any.
    pub fn put(&self, out: &mut Vec<u8>, claim: u64) {
        match &self.hooks {
            Some(hooks) => put_postcard(out, &(claim, &self.name, &**hooks)),
            None => put_postcard(out, &(claim, &self.name)),
        }
    }

    /// Reads the block that [`Self::put`] wrote.
    pub fn read(decoder: &mut Decoder<'_>) -> Result<(u64, Self), DecodeError> {
        let invalid = |_| DecodeError::Invalid("claim");
        let ((claim, name), rest) = postcard::take_from_bytes(decoder.block()?).map_err(invalid)?;
        let hooks = match rest {
            [] => None,
            _ => Some(Arc::new(postcard::from_bytes(rest).map_err(invalid)?)),
        };
        Ok((claim, Self { name, hooks }))
    }
}
