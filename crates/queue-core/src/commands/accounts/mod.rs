//! Commands of operators: accounts, their keys, and the keys that seal and encrypt.

pub(crate) mod operate;
mod roles;
mod seal;
