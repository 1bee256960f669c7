//! The stored data of every release still opens. The fixtures are in `tests/releases`.

mod fixtures;
mod redis;
mod s3;
mod seal_keys;
mod stores;
mod versions;
