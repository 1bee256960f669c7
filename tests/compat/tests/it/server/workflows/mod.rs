//! The HTTP calls of workflows against real servers: steps, children, signals, messages and waits.

mod caller;
mod calls;
mod cleanup;
mod inbox;
mod lineage;
mod long_values;
mod operators;
mod paths;
mod refusals;
mod remedies;
mod rights;
mod rows;
mod sets;
mod step_state;
mod summaries;
mod survival;
mod undos;
