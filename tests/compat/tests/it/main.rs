//! Real clients and real processes against the `holdfast` binary of this build.
//!
//! `cargo xtask test --rest` runs them: it builds the binary, installs the SDKs of other languages and says where they are.

mod access_keys;
mod addresses;
mod all_schedules;
mod awslocal;
mod background;
mod backup;
#[cfg(test)]
mod backup_export;
#[cfg(test)]
mod backup_reports;
#[cfg(test)]
mod backup_s3;
mod bad_input;
mod bench;
mod canaries;
mod chosen_messages;
mod clients;
mod cluster;
mod cluster_admin;
mod cluster_metrics;
mod console;
#[cfg(test)]
mod contexts;
mod convert;
mod dead_letter_triage;
mod declared_queues;
mod deploy;
mod destructive_calls;
mod diagnosis;
#[cfg(test)]
mod disasters;
#[cfg(test)]
mod django;
mod doctor;
mod documents;
mod dry_run_rights;
mod elasticmq;
mod emulation;
mod erasure;
mod error_reasons;
mod fan_out;
mod faults;
mod findings;
mod followed_hints;
mod front_door;
mod full_disk;
mod gateway;
mod go_sdk;
mod hash_groups;
mod hot_tenant;
mod http_rules;
#[cfg(test)]
mod identity;
mod imports;
mod job_actions;
mod job_api;
mod job_clients;
mod job_keeping;
mod job_limits;
mod job_options;
mod job_reports;
mod job_results;
mod job_rules;
mod job_schemas;
mod job_search;
mod job_workers;
mod keda;
mod lagging_rights;
mod leaving_aws;
mod leniencies;
mod localstack;
mod long_poll;
mod losses;
mod manifests;
mod mapped_ports;
mod names;
mod neighbour;
mod node_library;
mod older_programs;
mod older_server;
mod operator_hints;
mod operator_lists;
mod operator_verbs;
mod operators;
mod other_services;
mod outbox;
mod outbox_databases;
mod packages;
mod partitions;
mod preset_start;
mod printed_text;
mod proxy;
mod push;
mod python_library;
mod queue_metrics;
mod queue_samples;
mod queue_urls;
mod redis;
mod released_libraries;
mod resources;
mod rest;
#[cfg(test)]
mod restore_surprises;
mod rights;
mod roles;
mod rotation;
mod rust_sdk;
mod sandboxes;
mod schedules;
mod security;
mod serving_console;
mod sessions;
mod signatures;
mod sns;
mod sns_settings;
mod start_checks;
mod strangers;
mod stress;
mod terminal;
mod tls;
mod topic_deliveries;
mod topic_operations;
#[cfg(test)]
mod traces;
mod transfer;
mod typed_values;
mod unread_answers;
mod upgrade;
#[cfg(test)]
mod verb_arguments;
mod verbs;
mod webhooks;
mod windows_settings;
mod worker_contract;
mod workers;
mod workflows;
