//! The sections of the report, in the order in which they run.

mod aging;
mod backup_s3;
mod cluster;
mod console;
mod depth;
mod disk;
mod dropped;
mod durability;
mod emulator;
mod encryption;
mod idle_queues;
mod inbox;
mod instances;
mod job_libraries;
mod jobs;
mod memory;
mod micro;
mod operations;
mod partitions;
mod polls;
mod recovery;
mod replays;
mod restores;
mod rivals;
mod samples;
mod schedules;
mod sends;
mod sessions;
mod signing;
mod slow_cluster;
mod snapshots;
mod start;
mod static_binary;
mod survivor;
mod tenants;
mod topics;
mod webhooks;
mod workflows;

use anyhow::Result;

use crate::Bench;
use crate::report::Report;

type Section = fn(&Bench, &mut Report) -> Result<()>;

/// Takes more than half an hour and installs other brokers, so it runs only when `--only` asks for it.
pub(crate) const RIVALS: &str = "rivals";

pub(crate) const SECTIONS: [(&str, Section); 85] = [
    ("micro-benchmarks", micro::run),
    ("start and idle", start::run),
    ("sends, 1 connection", |bench, report| {
        sends::run(bench, sends::ONE, report)
    }),
    ("sends, 16 connections", |bench, report| {
        sends::run(bench, sends::SIXTEEN, report)
    }),
    ("sends, 64 connections", |bench, report| {
        sends::run(bench, sends::SIXTY_FOUR, report)
    }),
    ("reactors", rivals::reactors),
    ("instructions", rivals::instructions),
    ("static binary", static_binary::run),
    ("emulator", emulator::run),
    ("durability", durability::run),
    ("encryption", encryption::run),
    ("signing", signing::run),
    ("sessions, sends", sessions::sends),
    ("sessions, memory", sessions::memory),
    ("depth waiting", depth::waiting),
    ("depth in flight", depth::in_flight),
    ("idle queues", idle_queues::run),
    ("memory", memory::run),
    ("aging", aging::run),
    ("polls", polls::run),
    ("recovery", recovery::run),
    ("restart by depth", recovery::by_depth),
    ("backups in S3", backup_s3::run),
    ("incremental backups", backup_s3::incremental),
    ("restores", restores::run),
    ("disk", disk::run),
    ("dropped, recovery", dropped::recovery),
    ("dropped, sends", dropped::sends),
    ("snapshots", snapshots::run),
    ("jobs, rate", jobs::rate),
    ("jobs, lists", jobs::lists),
    ("jobs, samples", samples::run),
    ("job-libraries, node", job_libraries::node),
    ("job-libraries, python", job_libraries::python),
    ("job-libraries, round trip", job_libraries::round_trip),
    ("job-libraries, sick worker", job_libraries::sick_worker),
    ("tenants, failing customer", tenants::failing_customer),
    ("tenants, provider's rate", tenants::provider_rate),
    ("tenants, blocked groups", tenants::blocked_groups),
    ("tenants, idle workers", tenants::idle_workers),
    ("jobs, schedules through failovers", schedules::failover),
    ("jobs, idle schedules", schedules::idle),
    ("workflows, steps", workflows::steps),
    ("workflows, gather", workflows::gather),
    ("workflows, long runs", workflows::long_runs),
    ("workflows, little memory", workflows::little_memory),
    ("workflows, sleepers", workflows::sleepers),
    ("workflows, large results", workflows::large_results),
    ("workflows, conversation", inbox::conversation),
    ("workflows, unread messages", inbox::unread),
    ("workflows, plain jobs", rivals::plain_jobs),
    ("topics", topics::run),
    ("replay, publishes", replays::publishes),
    ("replay, rate", replays::rate),
    ("replay, beside NATS", replays::beside_nats),
    ("replay, fast consumer", replays::fast_consumer),
    ("replay, live message", replays::live_message),
    ("replay, many filters", replays::many_filters),
    ("replay, start", replays::start),
    ("replay, memory", replays::memory),
    ("replay, another account", replays::another_account),
    ("webhooks, outage", webhooks::outage),
    ("webhooks, slow receiver", webhooks::slow_receiver),
    ("webhooks, hanging neighbours", webhooks::hanging_neighbours),
    ("webhooks, HTTPS", webhooks::https),
    ("console", console::run),
    ("cluster", cluster::run),
    ("slow cluster, failover", slow_cluster::failover),
    ("slow cluster, distance", slow_cluster::distance),
    ("slow cluster, cycle rate", slow_cluster::cycle_rate),
    ("cluster recover", survivor::run),
    ("joining", cluster::join),
    ("redis, take-over", instances::take_over),
    ("redis, planned stop", instances::planned_stop),
    ("redis, start", instances::start),
    ("redis, sends", instances::sends),
    ("redis, memory", instances::memory),
    ("redis, forwarding", instances::forwarding),
    ("partitions, storage", partitions::storage),
    ("partitions, commit threads", partitions::commit_threads),
    ("partitions, state", partitions::state),
    ("partitions, previous version", partitions::previous_version),
    ("partitions, take-over", partitions::take_over),
    ("partitions, move", partitions::move_account),
    (RIVALS, rivals::compare),
];
