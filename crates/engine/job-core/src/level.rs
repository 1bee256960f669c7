//! The feature level of the rules that the latest release lacks. [`legacy`](crate::legacy) has the levels of the
//! releases.

/// The first feature level with these rules:
///
/// - A deployment creates its first data key by default.
/// - Sign-outs are stored.
/// - The pauses of a restore have marks.
/// - A purge includes the messages that a replay withholds.
/// - Steps have undos, and a job can wait for the first of several events.
/// - A cancel reaches quarantined children, and keeps a workflow from submitting follow-ups.
/// - A replay accepts a changed path only on request.
pub const SAFE_DEFAULTS_LEVEL: u32 = 27;
