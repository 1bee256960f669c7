//! What released commits stored still opens, and the names they had still exist. The fixtures are in `tests/releases`.

mod fixtures;
mod names;
mod redis;
mod s3;
mod seal_keys;
mod stores;
mod versions;
