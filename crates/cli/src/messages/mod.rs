//! Commands that send, receive, inspect and move messages.

pub mod chosen;
pub mod peek;
pub mod redrive;
pub mod single;
pub mod tail;
