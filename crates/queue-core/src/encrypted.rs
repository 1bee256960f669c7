//! The head of an encrypted content, which can be read without a key. The cipher is in the crate `broker`, and the layout in
//! `docs/formats/content.md`.

use std::sync::Arc;

use types::MessageId;

use crate::Command;

/// No plain content begins with this byte, and no output of a job does, since that is JSON.
const VERSION: u8 = 3;

/// What stands before the ciphertext.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EncryptedHead {
    /// The id of the data key.
    pub key: u32,
    /// The id in the plain content; all zeros for the output of a job.
    pub message_id: MessageId,
    /// Random bytes that the content's own key is derived from.
    pub salt: [u8; 16],
}

impl EncryptedHead {
    /// Its length.
    pub const BYTES: usize = 37;
    /// How much longer a content is when encrypted: the head, and the tag of the cipher.
    pub const OVERHEAD_BYTES: usize = Self::BYTES + 16;

    /// Reads the head of a stored content; `None` if that is not encrypted.
    #[inline]
    pub fn of(stored: &[u8]) -> Option<Self> {
        let (key, rest) = stored.strip_prefix(&[VERSION])?.split_first_chunk()?;
        let (message_id, rest) = rest.split_first_chunk()?;
        Some(Self {
            key: u32::from_le_bytes(*key),
            message_id: MessageId::from_bytes(*message_id),
            salt: *rest.first_chunk()?,
        })
    }

    /// Returns its stored form.
    pub fn encode(&self) -> [u8; Self::BYTES] {
        let mut bytes = [VERSION; Self::BYTES];
        bytes[1..5].copy_from_slice(&self.key.to_le_bytes());
        bytes[5..21].copy_from_slice(self.message_id.as_bytes());
        bytes[21..].copy_from_slice(&self.salt);
        bytes
    }
}

impl Command {
    /// Returns the new contents that it brings. Those of a move or a restore were stored before, and keep their bytes.
    pub fn new_contents_mut(&mut self) -> Vec<&mut Arc<[u8]>> {
        if let Self::Enqueue { entries, .. } = self {
            entries.iter_mut().map(|entry| &mut entry.content).collect()
        } else if let Self::Publish(publish) = self {
            let shared = publish
                .messages
                .iter_mut()
                .flat_map(|message| &mut message.contents);
            shared
                .map(|content| &mut content.bytes)
                .filter(|bytes| !bytes.is_empty())
                .collect()
        } else if let Self::Succeed { success, .. } = self {
            let follow_ups = success.follow_ups.iter_mut().map(|one| &mut one.entry.content);
            follow_ups.chain(&mut success.output).collect()
        } else {
            Vec::new()
        }
    }
}
