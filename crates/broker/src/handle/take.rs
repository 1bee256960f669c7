//! A take: messages handed to a client whose answer is still on its way.

use std::sync::Arc;

use admission::Permit;
use queue_core::Handle;

use crate::partition::PartitionHandle;
use crate::protocol::{BrokerError, ReceivedMessage, WaiterId, refusal_of_contents};

/// What stands around the contents in an answer is shorter than this.
const HEADS_BYTES: u64 = 64 << 10;

/// Messages that were taken for an answer. Unless the answer is [`Take::delivered`], they are given back.
#[derive(Debug)]
#[must_use = "dropping a take gives its messages back"]
pub struct Take {
    partition: Arc<PartitionHandle>,
    /// In the order of the answer.
    handles: Vec<Handle>,
    /// The name of the receive at the node that leads, if that waits to hear what becomes of its answer.
    sent_on: WaiterId,
    /// The contents are in flight as long as this is.
    permit: Permit,
}

impl Take {
    pub(crate) fn new(partition: Arc<PartitionHandle>, handles: Vec<Handle>, permit: Permit) -> Self {
        Self {
            partition,
            handles,
            sent_on: WaiterId::NONE,
            permit,
        }
    }

    /// Hears how long the answer is. Escapes can make it several times as long as the contents, and then it counts as that.
    pub fn written(&mut self, answer_bytes: u64) -> Result<(), BrokerError> {
        if answer_bytes <= 2 * self.permit.amount() + HEADS_BYTES {
            return Ok(());
        }
        self.count_as(answer_bytes)
    }

    pub(crate) fn count_as(&mut self, bytes: u64) -> Result<(), BrokerError> {
        self.permit.resize(bytes).map_err(refusal_of_contents)
    }

    /// Takes room for an answer before it is written, and gives back the messages for which there is none. `length` says how long a
    /// content becomes in it. Returns the length of those that stay.
    pub fn fit(
        &mut self,
        messages: &mut Vec<ReceivedMessage>,
        is_repeatable: bool,
        length: impl Fn(&[u8]) -> u64,
    ) -> Result<u64, BrokerError> {
        let lengths = Vec::from_iter(messages.iter().map(|message| length(&message.content)));
        let bytes = |count| lengths.iter().take(count).sum();
        let count = self.shorten(is_repeatable, bytes, Self::written)?;
        messages.truncate(count);
        Ok(bytes(count))
    }

    /// Keeps as many messages as fit into the account's share, gives the rest back, and returns how many stay. `bytes` returns the
    /// length of the first so many. A receive that can be repeated keeps all or fails: it has to give the same messages each time.
    pub(crate) fn shorten(
        &mut self,
        is_repeatable: bool,
        bytes: impl Fn(usize) -> u64,
        reserve: fn(&mut Self, u64) -> Result<(), BrokerError>,
    ) -> Result<usize, BrokerError> {
        let (partition, tenant) = (&self.partition, self.permit.key());
        let share_left = || {
            partition
                .resources()
                .contents
                .share_left(tenant, self.permit.amount())
        };
        let mut count = self.handles.len();
        while !is_repeatable && count > 1 && bytes(count) > share_left() {
            count -= 1;
        }
        while let Err(refusal) = reserve(self, bytes(count)) {
            if is_repeatable {
                self.partition
                    .resources()
                    .contents
                    .refused_whole(tenant, bytes(count));
            }
            count /= 2;
            if is_repeatable || count == 0 {
                return Err(refusal);
            }
        }
        self.partition.give_back(self.handles.drain(count..));
        Ok(count)
    }

    /// Notes that the answer is being written to its client. From here on the caller bounds the memory of such answers.
    pub fn wait_for_client(&mut self) {
        self.permit.wait_for_client();
    }

    /// Names the receive for the node that answered it.
    pub(crate) fn set_sent_on(&mut self, waiter: WaiterId) {
        self.sent_on = waiter;
    }

    /// Leaves messages out: something else is done with them.
    pub(crate) fn leave_out(&mut self, left_out: &[Handle]) {
        self.handles.retain(|handle| !left_out.contains(handle));
    }

    /// The whole answer was handed to the client's connection: the leases run their time.
    pub fn delivered(mut self) {
        self.partition
            .confirm(self.sent_on, &std::mem::take(&mut self.handles));
    }

    /// Somebody else sees to it that the messages are delivered or given back. Their contents are in flight as long as what is
    /// returned with them.
    pub(crate) fn handed_over(mut self) -> (Vec<Handle>, Permit) {
        (std::mem::take(&mut self.handles), self.permit.take())
    }

    /// Returns the permit of its contents.
    pub(crate) fn permit(&mut self) -> &mut Permit {
        &mut self.permit
    }
}

impl Drop for Take {
    fn drop(&mut self) {
        if !self.handles.is_empty() {
            // Its connection may have been closed for the room that the answer took.
            self.partition
                .resources()
                .contents
                .refused_whole(self.permit.key(), self.permit.amount());
        }
        self.partition.give_back(self.handles.drain(..));
    }
}
