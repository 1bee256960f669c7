//! Integration tests of the broker: an owner that is driven turn by turn, and the running broker with its threads.
#![allow(clippy::too_many_lines, reason = "a test lists its steps or cases in full")]

/// Runs each case twice: with commit turns on the commit thread, and on the reactor. `+ redis` adds a run over Redis.
#[cfg(test)]
macro_rules! by_both_drivers {
    ($($case:ident $(+ $redis:ident)?,)*) => {$(
        mod $case {
            use crate::served::Driver;

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn commit_thread() {
                super::$case(Driver::CommitThread).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn reactor() {
                super::$case(Driver::Reactor).await;
            }

            $(
                #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                async fn $redis() {
                    super::$case(Driver::Redis).await;
                }
            )?
        }
    )*};
}

#[cfg(test)]
mod account_capacity;
#[cfg(test)]
mod archives;
#[cfg(test)]
mod backlog;
#[cfg(test)]
mod baseline;
#[cfg(test)]
mod batches;
#[cfg(test)]
mod claims;
#[cfg(test)]
mod clocks;
#[cfg(test)]
mod conservation;
#[cfg(test)]
mod encrypted_texts;
#[cfg(test)]
mod encryption;
#[cfg(test)]
mod erasure;
#[cfg(test)]
mod failing;
#[cfg(test)]
mod footprints;
#[cfg(test)]
mod forwarded;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod hung;
#[cfg(test)]
mod job_growth;
#[cfg(test)]
mod job_results;
mod jobs;
#[cfg(test)]
mod leading;
#[cfg(test)]
mod node;
#[cfg(test)]
mod partitions;
#[cfg(test)]
mod polls;
#[cfg(test)]
mod repair;
#[cfg(test)]
mod replica_lag;
#[cfg(test)]
mod requests;
#[cfg(test)]
mod restarts;
#[cfg(test)]
mod restored;
#[cfg(test)]
mod routed;
#[cfg(test)]
mod running;
#[cfg(test)]
mod schedules;
#[cfg(test)]
mod served;
#[cfg(test)]
mod shared_log;
#[cfg(test)]
mod starting_follower;
#[cfg(test)]
mod store;
#[cfg(test)]
mod takes;
#[cfg(test)]
mod three_nodes;
#[cfg(test)]
mod timers;
#[cfg(test)]
mod topic_model;
#[cfg(test)]
mod topics;
#[cfg(test)]
mod wakes;
#[cfg(test)]
mod workflows;
