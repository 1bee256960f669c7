//! `GET /api/v1/seal`.

use std::sync::Arc;

use admin_model::deployment::seal::SealStatus;
pub(crate) use admin_model::deployment::seal::ShowSeal;
use broker::Broker;

use crate::access::directory::Directory;
use crate::checkup::NodePoll;
use crate::deployment::seal_status::seal_status;
use crate::fanout::Partitions;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};

impl Endpoint for ShowSeal {
    const SUMMARY: &'static str =
        "Shows the seal keys of each node, and whether the previous one is still needed";
    type Services = (NodePoll, Partitions, Broker, Arc<Directory>);

    async fn run(
        (poll, partitions, broker, directory): &Self::Services,
        call: Call<Self>,
    ) -> Result<SealStatus, AdminAnswer> {
        seal_status(
            partitions,
            broker,
            directory,
            &call.context,
            poll.ask_nodes().await,
        )
        .await
    }
}
