//! Rewinds a quarantined workflow to a step whose failure is recorded.

use job_core::{EventRefusal, PartName, PartSearch, PartType, RowId, State};

use crate::{Partition, RewindLimit};

/// Drops a job's records from `step` on. If `replays` is set, changes nothing unless the replay will be accepted.
pub(super) fn rewind(
    partition: &mut Partition,
    row: RowId,
    step: &PartName,
    replays: bool,
) -> Result<(), EventRefusal> {
    let job = partition.jobs.read(row).job;
    if job.has_ended() {
        return Err(EventRefusal::Ended);
    }
    if job.state != State::Quarantined {
        return Err(EventRefusal::NotQuarantined);
    }
    if replays && job.is_too_old_to_replay(partition.moment()) {
        return Err(EventRefusal::Expired);
    }

    let all = PartSearch::default();
    let rows = partition.jobs.listed_parts(&job, &all);
    let parts: Vec<_> = rows.filter_map(|row| partition.part(row)).collect();
    let limit = RewindLimit::new(&job, &parts);

    let first = parts
        .iter()
        .find(|part| part.key.kind == PartType::Step && part.key.name == *step && limit.allows(part))
        .and_then(|part| part.sequence);
    partition.jobs.rewind(row, first.ok_or(EventRefusal::Undone)?);
    Ok(())
}
