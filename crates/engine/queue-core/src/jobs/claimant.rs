//! The worker that makes a claim, and its stored form.

use std::sync::Arc;

use job_core::{Hooks, Word};

use crate::base::codec::{DecodeError, Decoder, postcard, put_postcard};

/// First byte of a claimant with hooks. A claimant without hooks begins with the length of its name, which is never 0.
const WITH_HOOKS: u8 = 0;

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

    /// Appends the stored form.
    pub fn put(&self, out: &mut Vec<u8>) {
        if let Some(hooks) = &self.hooks {
            out.push(WITH_HOOKS);
            put_postcard(out, &**hooks);
        }
        put_postcard(out, &self.name);
    }

    /// Reads the stored form.
    pub fn read(decoder: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let mut hooks = None;
        if decoder.rest().first() == Some(&WITH_HOOKS) {
            decoder.u8()?;
            hooks = Some(Arc::new(postcard(decoder)?));
        }

        let name = postcard(decoder)?;
        Ok(Self { name, hooks })
    }
}
