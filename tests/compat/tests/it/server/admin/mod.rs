//! The admin API, and the commands of operators that call it.

mod chosen_messages;
pub(crate) mod confirmed_actions;
mod dead_letter_triage;
mod definitions;
mod dropped_messages;
mod error_rules;
mod operator_hints;
mod operator_lists;
mod operator_verbs;
mod operators;
mod queue_setup;
mod serving_console;
mod shared_dead_letters;
mod topic_replays;
mod unknown_parameters;
