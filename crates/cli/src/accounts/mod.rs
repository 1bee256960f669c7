//! Commands that manage accounts, access keys and operators.

pub(crate) mod activity;
pub mod audit;
pub mod operator_tokens;
pub mod seal;
pub mod tenant;
