//! `GET /api/v1/backup/disks`. The list covers all nodes, because a client may run on the machine of one node and take
//! its backup from another node.

use admin_model::backups::DataDiskList;
pub(crate) use admin_model::backups::ListDataDisks;
use broker::Broker;
use queue_core::SAFE_DEFAULTS_LEVEL;

use crate::checkup::NodePoll;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::deployment::Deployment;

impl Endpoint for ListDataDisks {
    const SUMMARY: &'static str =
        "Lists the file systems with data, and the space that a backup must leave free there";
    const ACCESS: Access = Access::Backup;
    type Services = (Broker, Deployment, NodePoll);

    async fn run(
        (broker, deployment, poll): &Self::Services,
        _: Call<Self>,
    ) -> Result<DataDiskList, AdminAnswer> {
        // Instances over Redis keep no messages on their disks.
        let nodes = match deployment.instance() {
            Some(_) => Vec::new(),
            None => poll.ask_nodes().await,
        };

        let disks = nodes.into_iter().filter_map(|node| node.vitals.data_disk);
        Ok(DataDiskList {
            disks: disks.collect(),
            sends_data_keys: broker.feature_level() >= SAFE_DEFAULTS_LEVEL,
        })
    }
}
