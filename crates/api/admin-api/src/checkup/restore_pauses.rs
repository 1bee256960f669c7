//! Detects the accounts whose webhooks and schedules are still paused by a restore.

use std::collections::BTreeMap;

use broker::Broker;
use diagnosis::findings::{Finding, of_restore_pauses};
use diagnosis::samples::Sample;
use queue_core::{Operations, RestorePause};
use topics::resume_confirmations;
use types::TenantId;

use crate::state::usage::is_home_of;

/// Returns a finding for each account of this partition that has pauses of a restore.
pub(super) fn restore_findings(broker: &Broker, records: &Operations, sample: &Sample) -> Vec<Finding> {
    // The numbers of paused webhooks and of paused schedules.
    let mut paused = BTreeMap::<TenantId, (u64, u64)>::new();
    for queue in sample.queues() {
        for pause in queue.view.restore_pauses() {
            let (webhooks, schedules) = paused.entry(queue.view.key().tenant).or_default();
            match pause {
                RestorePause::Webhook => *webhooks += 1,
                RestorePause::Schedule(_) => *schedules += 1,
            }
        }
    }

    // A webhook that awaits its confirmation usually has a paused queue too, and must not count twice.
    for topic in broker.topics().all().iter() {
        let confirmations = resume_confirmations(topic).len() as u64;
        if confirmations > 0 && is_home_of(broker, topic.key.tenant) {
            let (webhooks, _) = paused.entry(topic.key.tenant).or_default();
            *webhooks = confirmations.max(*webhooks);
        }
    }

    let finding = |(account, (webhooks, schedules)): (TenantId, (u64, u64))| {
        let backup = records.unresumed_restore(account);
        of_restore_pauses(account, webhooks + schedules, backup, sample.wall)
    };
    paused.into_iter().map(finding).collect()
}
