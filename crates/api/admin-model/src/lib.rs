//! The routes and JSON documents of the admin API, shared by the server and the command line.
//!
//! Each module covers one subject. Each endpoint is a type that implements [`route::Route`], which declares the method,
//! the path, and the types of the request and the response. Doc comments on the documents become descriptions in the
//! OpenAPI document.
//!
//! The server or the command line may be the newer version, so response types accept unknown fields and unknown enum
//! values (see [`open_enum::OpenEnum`]).
//!
//! Start reading at `route.rs`, then see `queues/delivery.rs` for a small example.

#![forbid(unsafe_code)]

pub mod accounts;
pub mod actions;
pub mod backups;
pub mod definitions;
pub mod deployment;
pub mod encoded_json;
pub mod english;
pub mod error;
pub mod find;
pub mod findings;
pub mod jobs;
pub mod messages;
pub mod open_enum;
pub mod operations;
pub mod paths;
pub mod queues;
pub mod route;
pub mod schedules;
pub mod topics;
