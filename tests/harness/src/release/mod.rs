//! Release fixtures: the data that a release stored.
//!
//! [`make_fixture`] drives a release's binary and records the responses. [`check_store`] compares another binary
//! with the recording. `tests/releases/README.md` describes the files.

mod archive;
mod call;
mod content;
mod dates;
mod features;
mod interruption;
mod maker;
mod program;
mod receiver;
mod rolling;
mod settings;
mod site;
mod store;
mod survey;
mod transcript;
mod version;

pub use interruption::check_interrupted_upgrade;
pub use maker::make_fixture;
pub use program::Program;
pub use rolling::RollingUpgrade;
pub use site::can_bind_stored_addresses;
pub use store::{SealKey, Store, check_store, check_store_with};
pub use version::Version;
