//! Declares, loads and validates every option of the server.
//!
//! Each option is declared once, in the [`OPTIONS`] table, with its name, type, default, unit, range, variable, flag,
//! documentation and version. The table drives the flags of `serve` ([`arguments`]), the merging of file, environment
//! and flags, validation, and the reference page ([`render_reference`]).
//!
//! Start reading at [`load`], which returns typed and validated [`Options`], or a [`ConfigError`]. Unparsed text stays
//! in this crate. The crate starts nothing and logs nothing: the caller logs [`Options::warnings`].

#![forbid(unsafe_code)]

mod base_url;
mod cluster;
mod compat;
mod declared_option;
mod declared_schedules;
mod declared_topics;
mod delivery;
mod duration;
mod election_silence;
mod error;
mod file;
mod flags;
mod foreign;
mod issuers;
mod keys;
mod log_level;
mod memory;
mod migrate;
mod misspelt;
mod networks;
mod node_address;
mod node_file;
mod options;
mod origin;
mod other_services;
mod preset;
mod queues;
mod raw_options;
mod redis;
mod redis_url;
mod reference;
mod secret;
mod setting;
mod sources;
mod stopped_node;
mod table;
mod tls;
mod traces;

pub use cluster::{ClusterOptions, ClusterSecurity, LinkOptions};
pub use compat::{CompatOptions, EndpointStrategy, Preset};
pub use declared_option::{Alias, DeclaredOption, Kind};
pub use declared_schedules::DeclaredSchedule;
pub use declared_topics::{DeclaredSubscription, DeclaredTopic};
pub use delivery::{DeliveryOptions, SigningCertUrl};
pub use election_silence::ElectionSilence;
pub use error::ConfigError;
pub use flags::{Flags, arguments};
pub use memory::metrics_pages_bytes;
pub use migrate::{MIGRATION_FORMATS, migrate, migrate_file};
pub use networks::PRIORITY_NETWORKS_MAX;
pub use node_address::NodeAddress;
pub use node_file::{NODE_FILE, NodeFile};
pub use options::{
    AdminOptions, AuthOptions, BackupOptions, BrokerOptions, Encryption, Fsync, Limits, LogFormat,
    LogOptions, Options, ServerOptions, StoreOptions, load, load_from_process, load_seal_keys,
};
pub use origin::Origin;
pub use other_services::OtherServicesUrl;
pub use queues::QueueOptions;
pub use redis::RedisOptions;
pub use redis_url::{PasswordFile, RedisUrl};
pub use reference::render_reference;
pub use secret::{AdminToken, ClusterSecret, SealKey};
pub use setting::Setting;
pub use sources::{Environment, HasJournal, ReadFile};
pub use stopped_node::StoppedNode;
pub use table::OPTIONS;
pub use tls::TlsOptions;
pub use traces::TracesOptions;
