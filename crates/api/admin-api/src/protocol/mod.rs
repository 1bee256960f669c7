//! Types common to every request: the caller, roles, and the form of responses and errors.

pub(crate) mod address;
pub(crate) mod answer;
mod aws_rules;
pub(crate) mod call_rules;
pub(crate) mod caller;
pub(crate) mod console_session;
mod json_pointer;
pub(crate) mod operator_choice;
pub(crate) mod refusals;
pub(crate) mod request_context;
pub(crate) mod role;
pub(crate) mod rule;
pub(crate) mod search_text;
