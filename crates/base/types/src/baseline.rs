//! The lowest feature level at which a server works.

/// The feature level of 0.4.0. A node replays data of a lower level, raises the level to at least this one, and only
/// then serves. Nodes that support less are rejected.
pub const BASELINE: u32 = 26;
