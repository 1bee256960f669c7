//! The data of accounts: keys, quotas, usage and losses, and everything else that operators manage.

pub(crate) mod action_ids;
pub(crate) mod bulk;
pub(crate) mod deployment_keys;
pub(crate) mod grant;
pub(crate) mod key_details;
pub(crate) mod losses;
pub(crate) mod notes;
pub(crate) mod operator;
pub(crate) mod origin;
pub(crate) mod rights;
pub(crate) mod role;
pub(crate) mod sign_outs;
pub(crate) mod tenant;
pub(crate) mod usage;
