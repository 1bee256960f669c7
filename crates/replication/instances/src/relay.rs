//! Relaying of whole calls to an instance that holds the call's partition.

use std::sync::Arc;
use std::time::Duration;

use broker::ForwardError;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, unfold};
use link::Pieces;
use types::PartitionId;

use crate::instance::Instance;
use crate::messages::request;
use crate::others::{OtherInstance, loss};
use crate::relay_handler::{RelayHandler, Service};
use crate::report::HeldPartition;

/// Another instance that holds a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionHolder {
    /// The instance's random id.
    pub instance: u64,
    /// The instance's name, as `<hostname>-<pid>`.
    pub name: String,
    address: String,
}

impl Instance {
    /// Returns another instance that holds a partition. Prefers the owner, then a standby that follows the log, then
    /// any other holder.
    pub fn holder_of(&self, partition: PartitionId) -> Option<PartitionHolder> {
        let rank = |other: &OtherInstance, holding: &HeldPartition| {
            let serves = holding.follows && other.fresh().is_some();
            Some((
                serves,
                holding.term,
                holding.report.is_candidate,
                holding.report.index,
            ))
        };

        self.0.others.best(partition, rank).map(|other| PartitionHolder {
            instance: other.instance,
            name: other.name,
            address: other.address,
        })
    }

    /// Sets the handler for calls that other instances relay to this instance. Until then, callers get
    /// [`ForwardError::NotSent`].
    pub fn serve_relayed(&self, service: Service, handler: Arc<dyn RelayHandler>) {
        self.0.relay_handlers.lock().insert(service.kind(), handler);
    }

    /// Relays a call, from any runtime. Dropping the returned future also drops the remote handler's future.
    pub fn relay(
        &self,
        to: &PartitionHolder,
        service: Service,
        body: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<Bytes, ForwardError>> {
        let instance = self.clone();
        let to = (to.instance, to.address.clone());
        let request = request(PartitionId::FIRST, service.kind(), &body);
        Box::pin(async move { instance.0.others.call(to, request, within).await })
    }

    /// Relays a call whose response is streamed in pieces. A stream that is cut short ends with an error.
    pub async fn relay_stream(
        &self,
        to: &PartitionHolder,
        service: Service,
        body: Bytes,
    ) -> Result<BoxStream<'static, Result<Bytes, ForwardError>>, ForwardError> {
        let request = request(PartitionId::FIRST, service.kind(), &body);
        let pieces = self
            .0
            .others
            .stream((to.instance, to.address.clone()), request)
            .await?;

        let next = |(mut pieces, address): (Pieces, String)| async move {
            let piece = pieces.next().await?.map_err(|error| loss(&address, &error));
            Some((piece, (pieces, address)))
        };
        Ok(Box::pin(unfold((pieces, to.address.clone()), next)))
    }
}
