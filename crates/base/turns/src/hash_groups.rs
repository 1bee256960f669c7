//! Batched hashing of an account's concurrent requests, since hashing several inputs in parallel costs little more than
//! hashing one.
//!
//! A group has inputs of only one account, because the request that hashes the group is charged for all its inputs.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt;
use std::sync::Arc;

use digests::{Hash, LANES};
use parking_lot::Mutex;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};

/// Maximum total bytes waiting in groups. The inputs are copied, so that one request can hash the inputs of other
/// requests.
const COPIED_BYTES_MAX: usize = 4 << 20;

/// Key of a hash group: the account's fair queue key, and whether the inputs are large. The flag keeps small inputs
/// from waiting for large inputs.
pub(crate) type Key = (u64, bool);

/// The groups (batches of inputs that are hashed together) of one hash function.
pub(crate) struct HashGroups<H: Hash> {
    /// Groups that still accept inputs.
    open: Mutex<HashMap<Key, Arc<Group<H>>>>,
    copied_bytes: Arc<Semaphore>,
}

struct Group<H: Hash> {
    inputs: Mutex<Vec<(Vec<u8>, OwnedSemaphorePermit)>>,
    digests: OnceCell<Vec<H::Digest>>,
}

/// One input's membership in a group.
pub(crate) struct Member<'a, H: Hash> {
    groups: &'a HashGroups<H>,
    key: Key,
    group: Arc<Group<H>>,
    index: usize,
}

impl<H: Hash> Default for HashGroups<H> {
    fn default() -> Self {
        Self {
            open: Mutex::default(),
            copied_bytes: Arc::new(Semaphore::new(COPIED_BYTES_MAX)),
        }
    }
}

impl<H: Hash> fmt::Debug for HashGroups<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HashGroups").finish_non_exhaustive()
    }
}

impl<H: Hash> HashGroups<H> {
    /// Adds an input to the open group of a key. Returns `None` if the copy would exceed [`COPIED_BYTES_MAX`].
    pub(crate) fn join(&self, key: Key, input: &[u8]) -> Option<Member<'_, H>> {
        let bytes = u32::try_from(input.len()).ok()?;
        let permit = self.copied_bytes.clone().try_acquire_many_owned(bytes).ok()?;
        let copy = input.to_vec();

        let mut open = self.open.lock();
        let new = || {
            Arc::new(Group {
                inputs: Mutex::new(Vec::with_capacity(LANES)),
                digests: OnceCell::new(),
            })
        };
        let group = open.entry(key).or_insert_with(new).clone();

        let index = {
            let mut inputs = group.inputs.lock();
            inputs.push((copy, permit));
            inputs.len() - 1
        };
        if index + 1 == LANES {
            open.remove(&key);
        }

        Some(Member {
            groups: self,
            key,
            group,
            index,
        })
    }

    #[cfg(test)]
    fn is_empty(&self) -> bool {
        self.open.lock().is_empty() && self.copied_bytes.available_permits() == COPIED_BYTES_MAX
    }
}

impl<H: Hash> Member<'_, H> {
    /// Returns the input's digest. The first member to call this runs `hashing`, which calls [`Member::hash_group`].
    /// The other members wait, and one of them takes over if the first member's future is dropped.
    pub(crate) async fn digest(&self, hashing: impl Future<Output = Vec<H::Digest>>) -> H::Digest {
        self.group.digests.get_or_init(|| hashing).await[self.index]
    }

    /// Closes the group, and hashes its inputs.
    pub(crate) fn hash_group(&self) -> Vec<H::Digest> {
        self.close();
        let inputs = std::mem::take(&mut *self.group.inputs.lock());
        H::of_each(
            &inputs
                .iter()
                .map(|(input, _)| input.as_slice())
                .collect::<Vec<_>>(),
        )
    }

    fn close(&self) {
        if let Entry::Occupied(open) = self.groups.open.lock().entry(self.key)
            && Arc::ptr_eq(open.get(), &self.group)
        {
            open.remove();
        }
    }
}

impl<H: Hash> Drop for Member<'_, H> {
    fn drop(&mut self) {
        // A group must not stay open after all its members are dropped.
        if !self.group.digests.initialized() {
            self.close();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// A digest is the first byte of its input, and the size of its group.
    struct CountingHash;

    impl Hash for CountingHash {
        type Digest = (u8, usize);

        fn of(input: &[u8]) -> (u8, usize) {
            (input[0], 1)
        }

        fn of_each(inputs: &[&[u8]]) -> Vec<(u8, usize)> {
            inputs.iter().map(|input| (input[0], inputs.len())).collect()
        }

        fn gains_by_lanes() -> bool {
            true
        }
    }

    async fn digest(member: Member<'_, CountingHash>) -> (u8, usize) {
        member.digest(async { member.hash_group() }).await
    }

    #[tokio::test]
    async fn a_group_has_the_inputs_of_one_key_and_no_more_than_there_are_lanes() {
        let groups = HashGroups::<CountingHash>::default();
        let many: Vec<_> = (0..10)
            .map(|byte| groups.join((1, false), &[byte]).unwrap())
            .collect();
        let others = [(2, false), (1, true)].map(|key| groups.join(key, &[99]).unwrap());
        for (byte, member) in many.into_iter().enumerate().rev() {
            assert_eq!(
                digest(member).await,
                (byte as u8, if byte < LANES { LANES } else { 2 })
            );
        }
        for member in others {
            assert_eq!(digest(member).await, (99, 1));
        }
        assert!(groups.is_empty());
    }

    #[tokio::test]
    async fn another_member_takes_over_from_one_that_goes_while_it_waits_for_its_turn() {
        let groups = HashGroups::<CountingHash>::default();
        let [first, second] = [1, 2].map(|byte| groups.join((1, true), &[byte]).unwrap());
        let mut first = Box::pin(async move { first.digest(pending()).await });
        let mut second = pin!(digest(second));
        let context = &mut Context::from_waker(Waker::noop());
        assert!(first.as_mut().poll(context).is_pending() && second.as_mut().poll(context).is_pending());
        drop(first);
        assert_eq!(second.await, (2, 2));
        assert!(groups.is_empty());
    }

    #[test]
    fn copies_are_bounded_and_go_with_their_members() {
        let groups = HashGroups::<CountingHash>::default();
        let member = groups.join((1, true), &vec![0; COPIED_BYTES_MAX]).unwrap();
        assert!(groups.join((2, false), &[0]).is_none());
        drop(member);
        assert!(groups.is_empty());
    }
}
