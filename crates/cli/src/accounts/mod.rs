//! Commands that manage accounts, access keys and operators.

pub(crate) mod activity;
pub mod audit;
mod new_key;
pub mod operator_tokens;
pub mod seal;
pub mod tenant;
