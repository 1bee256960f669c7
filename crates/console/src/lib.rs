//! The web console: its files, and the HTTP answers that deliver them.
//!
//! The console itself is in `web/`. No code is bundled: the build drops comments and blanks, and makes one module of each language.
//! The console reads and changes everything through the admin API, so its files hold no data, and anybody may load them.

mod answer;
mod file;

pub use answer::answer;
pub use file::{FILES, File, HASH};
