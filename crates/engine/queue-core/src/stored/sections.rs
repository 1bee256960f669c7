//! The numbered sections at the end of a snapshot. A later version extends the format by adding a section.
//!
//! ```text
//! section  block: number u8 | what it says
//! end      block: 0
//! ```

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::Arc;

use job_core::{EndedJob, Home, Ledger, Tables};
use serde::Serialize;
use serde::de::DeserializeOwned;
use types::QueueId;

use super::job_holds::Holds;
use super::worker_states::{SharedStates, WorkerStates};
use crate::base::codec::{
    DecodeError, Decoder, postcard, put_block, put_postcard, put_u32, put_u64, read_block, write_block,
};
use crate::base::vectors::{RestoreError, read_vec, write_all, write_vec};
use crate::jobs::schedule_table::{ScheduleTable, StoredSchedules};
use crate::placement::host_state::StoredHosting;
use crate::queues::limiter::{Limiter, Limiters};
use crate::topics::archive::Archive;
use crate::topics::table::{TopicTable, TopicsSnapshot};
use crate::{DeploymentKeys, Operations, RetentionPauses, SelectiveTask};

const END: u8 = 0;
const JOBS: u8 = 1;
const TOPICS: u8 = 2;
const OPERATORS: u8 = 3;
const SELECTIONS: u8 = 4;
const LIMITS: u8 = 5;
const SCHEDULES: u8 = 6;
const HOSTING: u8 = 7;
const SEALING: u8 = 8;
const LAST_BACKUP: u8 = 9;
const HOLDS: u8 = 10;
const LOSSES: u8 = 11;
const KEY_DETAILS: u8 = 12;
const BULKS: u8 = 13;
const ROLES: u8 = 14;
const CLAIM_RULES: u8 = 15;
const ORIGINS: u8 = 20;
const OPERATOR_EXPIRIES: u8 = 21;
const RETENTION_PAUSES: u8 = 24;
const PURGED_QUEUES: u8 = 25;
const DELETED_SCHEDULES: u8 = 26;
const ARCHIVES: u8 = 27;
const SIGN_OUTS: u8 = 28;
const WORKER_STATES: u8 = 29;
const DROPPED_SECONDS: u8 = 30;
const ACTION_IDS: u8 = 31;
const AUDIT_LOG: u8 = 32;

/// The decoded optional sections of a snapshot. The `BTreeMap` holds the state of selective move tasks, keyed by task
/// number.
pub(crate) type Sections = (
    Ledger,
    TopicTable,
    BTreeMap<u64, SelectiveTask>,
    Limiters,
    ScheduleTable,
    Option<StoredHosting>,
);

/// The decoded sections that hold fields of the queues.
pub(crate) type QueueSections = (Holds, WorkerStates);

/// Writes all sections.
pub(crate) fn write(
    out: &mut dyn Write,
    jobs: &Tables,
    topics: &TopicsSnapshot,
    (operations, hosting): (&Operations, Option<&StoredHosting>),
    selections: &BTreeMap<u64, &SelectiveTask>,
    (limiters, holds, worker_states): (&BTreeMap<QueueId, &Limiter>, &Holds, &SharedStates<'_>),
    schedules: &StoredSchedules,
) -> io::Result<()> {
    if !jobs.rows.is_empty() || jobs.last_number > 0 || jobs.forgotten_second.is_some() {
        let mut places = vec![JOBS];
        put_u64(&mut places, jobs.forgotten());
        put_u32(&mut places, jobs.swept);
        put_postcard(
            &mut places,
            &(jobs.forgotten_second, jobs.last_number, &jobs.replays),
        );
        write_block(out, &places)?;
        write_vec(out, &jobs.rows, |out, row| {
            put_block(out, row.as_deref().unwrap_or_default())
        })?;
        write_vec(out, &jobs.free, |out, row| put_u32(out, *row))?;
        write_all(out, jobs.ended.len(), jobs.ended.iter(), |out, ended| {
            put_u32(out, ended.second);
            put_u32(out, ended.row);
        })?;
    }

    if topics.root.is_used() {
        write_block(out, &[TOPICS])?;
        topics.write(out)?;
    }

    if !operations.operators.is_empty() {
        write_value(out, OPERATORS, &*operations.operators)?;
    }
    if !selections.is_empty() {
        write_value(out, SELECTIONS, selections)?;
    }
    if !limiters.is_empty() {
        write_value(out, LIMITS, limiters)?;
    }
    if schedules.is_used() {
        write_block(out, &[SCHEDULES])?;
        schedules.write(out)?;
    }
    if let Some(hosting) = hosting {
        write_block(out, &[HOSTING])?;
        hosting.write(out, operations)?;
    }

    if *operations.sealing != DeploymentKeys::default() {
        write_value(out, SEALING, &*operations.sealing)?;
    }
    if let Some(report) = &operations.last_backup {
        write_value(out, LAST_BACKUP, report)?;
    }
    if !holds.is_empty() {
        write_value(out, HOLDS, holds)?;
    }

    write_last_of_operations(out, operations)?;
    if *operations.retention_pauses != RetentionPauses::default() {
        write_value(out, RETENTION_PAUSES, &*operations.retention_pauses)?;
    }
    if !jobs.purged.is_empty() {
        write_value(out, PURGED_QUEUES, &jobs.purged)?;
    }
    if !operations.losses.schedule_names.is_empty() {
        write_value(out, DELETED_SCHEDULES, &operations.losses.schedule_names)?;
    }
    write_archives(out, topics)?;
    if !worker_states.is_empty() {
        write_value(out, WORKER_STATES, worker_states)?;
    }

    write_block(out, &[END])
}

fn write_archives(out: &mut dyn Write, topics: &TopicsSnapshot) -> io::Result<()> {
    let archives = topics.archives();
    if archives.is_empty() {
        return Ok(());
    }
    write_value(out, ARCHIVES, &archives)
}

fn write_last_of_operations(out: &mut dyn Write, operations: &Operations) -> io::Result<()> {
    if !operations.losses.is_empty() {
        write_value(out, LOSSES, &*operations.losses)?;
    }
    if !operations.key_details.is_empty() {
        write_value(out, KEY_DETAILS, &*operations.key_details)?;
    }
    if !operations.bulks.is_empty() {
        write_value(out, BULKS, &*operations.bulks)?;
    }
    if !operations.roles.is_empty() {
        write_value(out, ROLES, &*operations.roles)?;
    }
    if !operations.claim_rules.is_empty() {
        write_value(out, CLAIM_RULES, &*operations.claim_rules)?;
    }
    if !operations.origins.is_empty() {
        write_value(out, ORIGINS, &*operations.origins)?;
    }
    if !operations.operator_expiries.is_empty() {
        write_value(out, OPERATOR_EXPIRIES, &*operations.operator_expiries)?;
    }
    if !operations.sign_outs.is_empty() {
        write_value(out, SIGN_OUTS, &*operations.sign_outs)?;
    }
    if let Some(seconds) = &operations.dropped_seconds {
        write_value(out, DROPPED_SECONDS, seconds)?;
    }
    if !operations.action_ids.is_empty() {
        write_value(out, ACTION_IDS, &*operations.action_ids)?;
    }
    if operations.note_index.is_used() {
        write_value(
            out,
            AUDIT_LOG,
            &(&*operations.note_index, &*operations.client_notes),
        )?;
    }
    Ok(())
}

/// Writes a section that consists of one value.
fn write_value(out: &mut dyn Write, section: u8, value: &impl Serialize) -> io::Result<()> {
    let mut block = vec![section];
    put_postcard(&mut block, value);
    write_block(out, &block)
}

/// Reads all sections, and stores the operator state from them in `operations`. `is_there` returns whether a queue
/// still exists and has not been purged.
pub(crate) fn read(
    input: &mut dyn Read,
    operations: &mut Operations,
    is_there: impl Fn(Home) -> bool,
) -> Result<(Sections, QueueSections, Vec<Archive>), RestoreError> {
    let mut jobs = Tables::default();
    let mut topics = TopicTable::default();
    let mut hosting = None;
    let mut schedules = ScheduleTable::default();
    let mut selections = BTreeMap::new();
    let mut limiters = Limiters::new();
    let mut holds = Holds::new();
    let mut worker_states = WorkerStates::new();
    let mut archives = Vec::new();

    loop {
        let block = read_block(input)?;
        let mut decoder = Decoder::new(&block);
        match decoder.u8()? {
            END => break,
            TOPICS => topics = TopicTable::read(input)?,
            SCHEDULES => schedules = ScheduleTable::read(input)?,
            HOSTING => hosting = Some(StoredHosting::read(input, operations)?),
            OPERATORS => operations.operators = Arc::new(read_value(decoder)?),
            SEALING => operations.sealing = Arc::new(read_value(decoder)?),
            KEY_DETAILS => operations.key_details = Arc::new(read_value(decoder)?),
            LAST_BACKUP => operations.last_backup = Some(read_value(decoder)?),
            BULKS => operations.bulks = Arc::new(read_value(decoder)?),
            ROLES => operations.roles = Arc::new(read_value(decoder)?),
            CLAIM_RULES => operations.claim_rules = Arc::new(read_value(decoder)?),
            ORIGINS => operations.origins = Arc::new(read_value(decoder)?),
            OPERATOR_EXPIRIES => operations.operator_expiries = Arc::new(read_value(decoder)?),
            SIGN_OUTS => operations.sign_outs = Arc::new(read_value(decoder)?),
            ACTION_IDS => operations.action_ids = Arc::new(read_value(decoder)?),
            DROPPED_SECONDS => operations.dropped_seconds = Some(read_value(decoder)?),
            AUDIT_LOG => read_audit_log(decoder, operations)?,
            RETENTION_PAUSES => operations.retention_pauses = Arc::new(read_value(decoder)?),
            PURGED_QUEUES => jobs.purged = read_value(decoder)?,
            SELECTIONS => selections = read_value(decoder)?,
            LIMITS => limiters = read_value(decoder)?,
            HOLDS => holds = read_value(decoder)?,
            WORKER_STATES => worker_states = read_value(decoder)?,
            ARCHIVES => archives = read_value(decoder)?,
            LOSSES => operations.losses = Arc::new(read_value(decoder)?),
            // This section follows `LOSSES`, which replaces the whole record.
            DELETED_SCHEDULES => Arc::make_mut(&mut operations.losses).schedule_names = read_value(decoder)?,
            JOBS => read_jobs(input, decoder, &mut jobs)?,
            kind => return Err(DecodeError::UnknownKind { kind, version: 1 }.into()),
        }
    }

    let jobs = Ledger::restore(jobs, is_there).map_err(|_| DecodeError::Invalid("ledger of jobs"))?;
    Ok((
        (jobs, topics, selections, limiters, schedules, hosting),
        (holds, worker_states),
        archives,
    ))
}

/// Reads the tables of jobs. `decoder` holds the rest of the section's first block.
fn read_jobs(input: &mut dyn Read, mut decoder: Decoder<'_>, jobs: &mut Tables) -> Result<(), RestoreError> {
    jobs.ended_before = decoder.u64()?;
    jobs.swept = decoder.u32()?;
    (jobs.forgotten_second, jobs.last_number, jobs.replays) = postcard(&mut decoder)?;
    decoder.finish()?;
    jobs.rows = read_vec(input, |decoder| {
        let row = decoder.block()?;
        Ok((!row.is_empty()).then(|| Arc::from(row)))
    })?;
    jobs.free = read_vec(input, |decoder| decoder.u32())?;
    let ended = read_vec(input, |decoder| {
        let second = decoder.u32()?;
        let row = decoder.u32()?;
        Ok(EndedJob { second, row })
    })?;
    for ended in ended.iter() {
        jobs.ended.push_back(*ended);
    }
    Ok(())
}

fn read_audit_log(decoder: Decoder<'_>, operations: &mut Operations) -> Result<(), DecodeError> {
    let (index, client_notes) = read_value(decoder)?;
    operations.note_index = Arc::new(index);
    operations.client_notes = Arc::new(client_notes);
    Ok(())
}

/// Reads a section that consists of one value.
fn read_value<T: DeserializeOwned>(mut decoder: Decoder<'_>) -> Result<T, DecodeError> {
    let value = postcard(&mut decoder)?;
    decoder.finish()?;
    Ok(value)
}
