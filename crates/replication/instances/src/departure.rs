//! The data that an instance passes on before it stops: its vouchers (each log's acknowledged position), and the
//! records that an unavailable shard may lack.

use futures_util::future::join_all;
use journal_redis::Archive;
use tokio::task::spawn_blocking;
use tracing::{error, info, warn};

use crate::instance::Instance;
use crate::local_partition::LocalPartition;
use crate::messages::{RECORDS, request};

impl Instance {
    /// Passes on the vouchers (each log's acknowledged position) and any records that Redis may lack. Must be called
    /// after the journals have stopped, and before the links close.
    pub(crate) async fn depart(&self) {
        let mut archives = self.spread_vouchers().await;

        let mut stranded = self.local_partitions();
        stranded.retain(|local| self.is_stranded(local));
        join_all(stranded.iter().map(|local| self.pass_to_holders(local))).await;

        let instance = self.clone();
        let deposit = move || {
            stranded
                .iter()
                .for_each(|local| instance.deposit(local, &mut archives))
        };
        if let Err(error) = spawn_blocking(deposit).await {
            error!(%error, "cannot deposit the end of the log");
        }
    }

    /// Returns whether this instance has records of the partition that Redis may lack.
    fn is_stranded(&self, local: &LocalPartition) -> bool {
        let status = local.log.status();
        let is_troubled = status.problem.is_some() || !local.log.was_stored();
        is_troubled && status.index.0 > 0 && self.halted().is_none()
    }

    /// Sends the other instances that hold the partition any log records that they have not read.
    async fn pass_to_holders(&self, local: &LocalPartition) {
        let reports = self.reports(local.partition).await;
        for (other, report) in reports.iter().filter(|(_, report)| report.index.0 > 0) {
            for excerpt in local.log.records_since(report.index) {
                if self
                    .0
                    .others
                    .ask(other, request(local.partition, RECORDS, &excerpt.encode()))
                    .await
                    .is_none()
                {
                    break;
                }
            }
        }
    }

    /// Saves the log records that Redis may lack, in another shard and in the data directory, so that the next owner
    /// can recover them. Blocks.
    fn deposit(&self, local: &LocalPartition, archives: &mut Vec<Archive>) {
        let partition = local.partition;
        let excerpts = local.log.unsettled();
        if excerpts.is_empty() {
            return;
        }
        let Some(marker) = local.log.status().marker else {
            return;
        };

        while let Some(archive) = archives.first_mut()
            && let Err(error) = archive.deposit(marker.log, &excerpts, &self.0.options.vouchers)
        {
            warn!(%partition, %error, "cannot deposit the end of the log in a shard");
            archives.remove(0);
        }

        let on_disk = local.log.deposit(&excerpts).unwrap_or_else(|error| {
            warn!(%partition, %error, "cannot save the end of the log in the data directory");
            false
        });

        match (archives.is_empty(), on_disk) {
            (false, _) => {
                info!(%partition, "Redis may lack the end of the log: deposited it for the next owner")
            }
            (true, true) => {
                warn!(%partition, "Redis may lack the end of the log: keep this data directory until Redis is back. Instances that have started since it went away do not have the log")
            }
            (true, false) => {
                error!(%partition, "Redis may lack the end of the log, and only the other instances have it now")
            }
        }
    }
}
