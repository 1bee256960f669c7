//! Installs third-party tools below `target/`. Only [`apt_install`] changes the system, and only after `--install-system`.

mod apt;
mod folder;
mod missing_prerequisite;
mod packages;

pub use self::apt::{allow_system_changes, apt_install};
pub(crate) use self::apt::{apt_dependencies, apt_unpack, private_apt, system_program};
pub(crate) use self::folder::remove;
pub use self::folder::{home, once};
pub(crate) use self::missing_prerequisite::MissingPrerequisite;
pub use self::missing_prerequisite::in_path;
pub(crate) use self::packages::{cargo_tool, conda_package};
pub use self::packages::{node, node_packages, python_packages};
