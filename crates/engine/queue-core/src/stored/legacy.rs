//! State formats 3 and 4, which are read and never written. Each is the current format without some of its parts.

use crate::base::codec::DecodeError;

/// Magic bytes of a state that a release wrote before the first `RaiseLevel`.
const MAGIC_3: &[u8; 8] = b"HFSTATE\x03";
/// Magic bytes of a state that a release wrote at feature level 2.
const MAGIC_4: &[u8; 8] = b"HFSTATE\x04";

/// The parts of the current format that a stored state lacks.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct MissingParts {
    /// The block with the accounts, the operator notes and the paused queues.
    pub(super) operator_block: bool,
    /// The numbered sections at the end.
    pub(super) sections: bool,
}

impl MissingParts {
    /// Returns the parts that the format with these magic bytes lacks. Rejects all formats but 3 and 4.
    pub(super) fn from_magic(magic: [u8; 8]) -> Result<Self, DecodeError> {
        match &magic {
            MAGIC_3 => Ok(Self {
                operator_block: true,
                sections: true,
            }),
            MAGIC_4 => Ok(Self {
                operator_block: false,
                sections: true,
            }),
            _ => Err(DecodeError::Invalid("snapshot header")),
        }
    }
}
