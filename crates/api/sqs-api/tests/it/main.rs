//! The API as its clients see it: whole requests in, whole answers out, over a real broker on a simulated disk.
#![allow(clippy::unwrap_used, reason = "a helper of a test is part of the test")]
#![allow(clippy::too_many_lines, reason = "a test lists its steps or cases in full")]

mod answer;
mod aws_cases;
mod bad_input;
mod cases;
mod client;
mod endpoints;
mod errors;
mod facts;
mod field_libraries;
mod field_messages;
mod field_queues;
mod flat;
mod limits;
mod long_answers;
mod long_polls;
mod neighbours;
mod policies;
mod relaying;
mod world;
