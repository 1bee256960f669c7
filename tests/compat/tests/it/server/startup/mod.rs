//! How a server is configured and started.

pub(crate) mod deploy;
pub(crate) mod development;
pub(crate) mod sandboxes;
pub(crate) mod seal_key;
pub(crate) mod start_checks;
pub(crate) mod windows_settings;
