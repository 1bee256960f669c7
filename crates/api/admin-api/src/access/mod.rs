//! Authenticates and authorizes callers, and keeps the accounts and keys that are in force.

pub(crate) mod action_rights;
pub(crate) mod directory;
pub(crate) mod gate;
mod key_uses;
mod legacy;
pub(crate) mod needed_keys;
pub(crate) mod pending_sign_in;
pub(crate) mod secret_box;
pub(crate) mod session;
pub(crate) mod tokens;
