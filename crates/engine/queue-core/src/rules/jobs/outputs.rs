//! Storage of the outputs of jobs.
//!
//! Each output has a slot that belongs to no queue. The owner therefore stores, cleans, transfers and backs up the
//! content like message content, but the output appears in no counter, order or view of a queue.
//!
//! The slot's header stores the job's row number in place of a sequence number, and the row refers back to the slot.
//! The slot is freed together with the row.

use job_core::limits::VALUE_BYTES_MAX;
use job_core::{Job, Output, RowId};
use types::{QueueId, Sequence, Slot};

use crate::messages::header::Header;
use crate::{Context, Effect, EncryptedHead, Partition, Payload, PayloadId, legacy};

/// Sentinel queue id that marks a slot's header as a job output. No real queue has this id.
const NO_QUEUE: QueueId = QueueId(u64::MAX);

impl Header {
    pub(crate) fn is_output(&self) -> bool {
        self.queue == NO_QUEUE
    }

    /// Returns the row of the job, if this is the header of an output.
    pub(crate) fn output_row(&self) -> Option<RowId> {
        let number = u32::try_from(self.sequence.0).ok().filter(|_| self.is_output());
        number.map(RowId::from_number)
    }
}

impl Partition {
    /// Returns the slot that holds the output of a job.
    pub fn job_output(&self, queue: QueueId, id: &str) -> Option<Slot> {
        let (job, _) = self.job(queue, id)?;
        job.extras().output.map(|output| output.slot)
    }

    /// Returns the row of a job.
    pub fn job_row(&self, queue: QueueId, id: &str) -> Option<RowId> {
        self.queue(queue)?;
        self.jobs.find(self.home(queue), id)
    }

    /// Stores `content` as the output of a job. `context` locates the content in the log.
    pub(crate) fn store_output(&mut self, row: RowId, context: Context, content: &[u8]) {
        let bytes = u32::try_from(content.len()).unwrap_or(u32::MAX);
        let overhead_bytes = self.overhead_bytes(content);

        let slot = self.slab.insert(Header {
            queue: NO_QUEUE,
            sequence: Sequence(row.number().into()),
            index: context.index,
            ordinal: context.ordinal,
            content_bytes: bytes,
            ..Header::FREE
        });

        self.update_job(row, |job, _| {
            job.extras_mut().output = Some(Output {
                slot,
                bytes,
                overhead_bytes,
            })
        });

        let ordinal = PayloadId::place(context.ordinal);
        self.effects.push(Effect::Stored { slot, ordinal });
    }

    /// Returns the number of bytes that encryption added to an output.
    fn overhead_bytes(&self, content: &[u8]) -> u8 {
        // Below level 21, nothing is encrypted, whatever the first bytes of a content are.
        let is_encrypted = self.level >= legacy::LEVEL_21 && EncryptedHead::from_stored(content).is_some();
        if is_encrypted {
            EncryptedHead::OVERHEAD_BYTES as u8
        } else {
            0
        }
    }

    /// Returns the length of the JSON text in an output.
    pub(crate) fn text_bytes(&self, content: &[u8]) -> u64 {
        content.len().saturating_sub(self.overhead_bytes(content).into()) as u64
    }

    /// Returns whether a job may store `bytes` more bytes of step results and signal values.
    pub(crate) fn may_record(&self, job: &Job, bytes: u64) -> bool {
        // Below level 23, only the size of each single value is limited.
        bytes == 0 || self.level < legacy::LEVEL_23 || self.jobs.value_bytes(job) + bytes <= VALUE_BYTES_MAX
    }

    /// Returns the [`Payload`] of an output, attributed to the queue that retains the output. Returns `None` if the
    /// header is not an output, or if no queue retains it any more.
    pub(crate) fn output_payload(&self, header: &Header) -> Option<Payload> {
        let home = self.jobs.output_home(header.output_row()?)?;
        Some(Payload {
            queue: home.queue,
            sequence: header.sequence,
            id: header.payload(),
            content_bytes: header.content_bytes,
            via: header.via,
        })
    }

    /// Frees the output slots of jobs that were removed from the ledger.
    pub(crate) fn free_forgotten_outputs(&mut self) {
        for slot in self.jobs.take_freed_outputs() {
            self.free(slot);
        }
    }

    /// Drops an output whose content is lost, if `slot` holds an output of a job of `queue`. The job remains succeeded.
    pub(crate) fn discard_output(&mut self, queue: QueueId, slot: Slot) {
        let header = self.slab.headers.get(slot.0 as usize);
        let row = header.and_then(Header::output_row);
        if let Some(row) = row.filter(|row| {
            self.jobs
                .output_home(*row)
                .is_some_and(|home| home.queue == queue)
        }) {
            self.update_job(row, |job, _| job.lose_output());
            self.free(slot);
        }
    }

    /// Returns whether outputs and their jobs refer to each other. Reads every header.
    pub(crate) fn outputs_match_jobs(&self) -> bool {
        let headers = (0..).map(Slot).zip(self.slab.headers.iter());
        let mut count = 0;
        for (slot, header) in headers.filter(|(_, header)| header.is_output()) {
            let row = header.output_row().and_then(|row| self.jobs.try_read(row));
            let output = row.and_then(|row| row.job.extras().output);
            if output.map(|output| (output.slot, output.bytes)) != Some((slot, header.content_bytes)) {
                return false;
            }
            count += 1;
        }
        count == self.jobs.outputs()
    }
}
