//! Tests that every `holdfast ...` command in a hint, a finding, a help text or the console is one that the parser accepts.

mod check;
mod scan;
