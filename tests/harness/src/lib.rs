//! The harness for tests and benchmarks: a real `holdfast` process, and small clients that expose every byte.
//!
//! Tests use the harness to start, kill and restart the binary, to send HTTP over plain sockets, and to run the SDKs of
//! other languages. The harness checks everything from the outside, and knows nothing of the crates inside the binary.
//!
//! Start reading at [`Server`], which is configured by a [`Launch`]. [`Sqs`], [`Admin`] and [`Rest`] are the clients.

mod api;
mod balancer;
mod clients;
pub mod cluster;
mod delay_line;
mod http;
mod instances;
mod listener;
mod namespace;
mod needs;
mod packages;
mod podman;
mod port;
mod postgres;
mod process;
mod random;
mod redis;
mod redis_cluster;
mod redis_group;
mod redis_sentinel;
mod relay;
pub mod release;
mod rerun;
mod scratch;
mod seaweedfs;
mod server;
mod shell;
mod signer;
mod small_disk;
mod sqs;
mod stream;
mod stub;
pub mod topic;
mod tunnel;
mod wait;
mod zones;

pub use api::{Admin, Api, ControlPort, DataPort, Rest, list};
pub use clients::{Client, RUN_LIMIT, aws_cli, check_manifests, run_client, run_script, run_script_within};
pub use delay_line::DelayLine;
pub use http::{Connection, Reply};
pub use instances::Instances;
pub use needs::{installed, skip, tool};
pub use packages::{are_packages_real, packages, packed_architectures, packed_targets};
pub use podman::Podman;
pub use port::Port;
pub use postgres::Postgres;
pub use process::{Background, Process, interrupt, run_to_end, wait_for_end};
pub use random::Random;
pub use redis::{Flavor, Redis};
pub use redis_cluster::RedisCluster;
pub use redis_group::RedisGroup;
pub use redis_sentinel::RedisSentinel;
pub use relay::{Direction, Relay};
pub use rerun::run_over_redis;
pub use scratch::{Scratch, repository};
pub use seaweedfs::SeaweedFs;
pub use server::{
    ACCESS_KEY_ID, ACCOUNT, Launch, OVER_REDIS, SEAL_KEY, SECRET_ACCESS_KEY, Server, TOKEN, VIEWER_TOKEN,
    holdfast,
};
pub use shell::{Arguments, Shell};
pub use signer::Signer;
pub use small_disk::SmallDisk;
pub use sqs::{Refusal, Sqs, decode, post_json};
pub use stream::{Trust, tls_provider};
pub use stub::{Exchange, Inbox, Request, Stub};
pub use tunnel::Tunnel;
pub use wait::{eventually, in_parallel, poll, wait_for};
pub use zones::{ZONES, Zone, Zones};
