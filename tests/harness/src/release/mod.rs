//! Fixtures of released commits: what a release stored, and the names that programs written against it may use.
//!
//! [`make_fixture`] drives the binary of a release and records its answers. [`check_store`] and [`missing_names`] put the
//! same questions to another binary. `tests/releases/README.md` describes the files.

mod archive;
mod call;
mod content;
mod maker;
mod names;
mod program;
mod site;
mod store;
mod survey;
mod transcript;

pub use maker::make_fixture;
pub use names::{Kind, Names, extract_names, missing_names};
pub use program::Program;
pub use store::{Store, check_store};
