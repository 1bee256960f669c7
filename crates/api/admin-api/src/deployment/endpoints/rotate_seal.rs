//! `POST /api/v1/seal/rotate`.
//!
//! After each step, every secret is encrypted with one of two keys that all nodes have. A rotation can therefore be
//! interrupted at any point and repeated.

use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) use admin_model::deployment::seal::RotateSeal;
use admin_model::deployment::seal::SealStatus;
use api_core::ApiCore;
use broker::Broker;
use diagnosis::findings::Node;
use diagnosis::findings::seal_report::SealReport;
use queue_core::{OperatorChange, SealChange};
use tokio::time::interval;

use crate::access::directory::Directory;
use crate::access::secret_box::KeyId;
use crate::checkup::{NodePoll, VitalsMeter};
use crate::deployment::seal_status::seal_status;
use crate::deployment::sealed_secrets::{WebhookSecretsQuestion, reseal_keys};
use crate::fanout::Partitions;
use crate::protocol::refusals::{conflict, refused};
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};

/// Maximum time to wait until all nodes report the new seal key. Nodes refresh their vitals (health reports) once a
/// second.
const REPORTED_WITHIN: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of re-encryption rounds. A secret that is changed during a round may need another round.
const ROUNDS_MAX: usize = 3;

const REFUSED: &str = "the seal key cannot be rotated";
const UNFINISHED: &str = "the rotation is not finished";
const RETRY_HINT: &str = "keep both keys on all nodes, and run `holdfast seal rotate` again";
const RESTART_HINT: &str =
    "start every node with the new key in auth.seal_key and the old one, if any, in auth.seal_key_previous";

impl Endpoint for RotateSeal {
    const SUMMARY: &'static str =
        "Encrypts all stored secrets with the current seal key, once every node has it";
    type Services = (
        NodePoll,
        VitalsMeter,
        AuditLog,
        Partitions,
        Broker,
        Arc<Directory>,
        ApiCore,
    );

    async fn run(
        (poll, meter, audit, partitions, broker, directory, core): &Self::Services,
        call: Call<Self>,
    ) -> Result<SealStatus, AdminAnswer> {
        let context = &call.context;
        let key = Box::pin(new_key(poll, meter, directory)).await?;

        let note = AuditNote {
            action: "seal.rotate",
            target: &key.to_string(),
            detail: if call.body.new_signing_key {
                "new signing key"
            } else {
                ""
            },
        };
        let change = OperatorChange::Seal(SealChange::UseSealKey { id: key.0 });
        audit.change(&context.caller, note, change).await?;

        let switched = wait_for_nodes(poll, key, |report| report.sealing).await;
        let nodes = switched.map_err(|cause| precondition(UNFINISHED, cause, RETRY_HINT))?;

        broker.rotate_data_keys().await.map_err(|error| refused(&error))?;
        if call.body.new_signing_key {
            let signer = core.publisher().signer();
            signer.replace_keys().await.map_err(|error| refused(&error))?;
        }

        for _ in 0..ROUNDS_MAX {
            reseal_keys(broker, directory)
                .await
                .map_err(|error| refused(&error))?;
            partitions
                .gather(context, &WebhookSecretsQuestion { reseals: true }, None)
                .await?
                .require_all()?;

            let status = seal_status(partitions, broker, directory, context, nodes.clone()).await?;
            if status.total().previous + status.total().plain == 0 {
                return Ok(status);
            }
        }

        Err(precondition(
            UNFINISHED,
            "some secrets were changed at the same time",
            RETRY_HINT,
        ))
    }
}

/// Returns the key to rotate to, or an error if the deployment is not ready for the rotation.
async fn new_key(poll: &NodePoll, meter: &VitalsMeter, directory: &Directory) -> Result<KeyId, AdminAnswer> {
    let refuse = |cause: &str| precondition(REFUSED, cause, RESTART_HINT);
    let key = directory.secrets.current;
    let key = key.ok_or_else(|| refuse("this node has no auth.seal_key"))?;

    wait_for_nodes(poll, key, |report| report.current)
        .await
        .map_err(|cause| refuse(&cause))?;
    if meter.seal_report().is_none_or(|own| own.is_locked_out) {
        return Err(refuse("this node cannot decrypt the stored secrets"));
    }

    Ok(key)
}

/// Polls the nodes until `field` of every node's seal report is `key`, and returns the nodes.
///
/// After [`REPORTED_WITHIN`], returns an error that names a node that does not report the key.
async fn wait_for_nodes(
    poll: &NodePoll,
    key: KeyId,
    field: fn(&SealReport) -> Option<KeyId>,
) -> Result<Vec<Node>, String> {
    let began = Instant::now();
    let mut ticks = interval(POLL_INTERVAL);

    loop {
        ticks.tick().await;
        let nodes = poll.ask_nodes().await;

        let objection = nodes.iter().find_map(|node| {
            let found = match node.vitals.seal.as_ref().map(field) {
                Some(Some(reported)) if reported == key => return None,
                Some(Some(other)) => format!("reports the seal key {other}, not {key}"),
                Some(None) => "has no seal key".to_owned(),
                None => "does not report its seal key: it is down or starting".to_owned(),
            };
            Some(format!("node {} {found}", node.address))
        });

        match objection {
            None => return Ok(nodes),
            Some(cause) if began.elapsed() >= REPORTED_WITHIN => return Err(cause),
            Some(_) => {}
        }
    }
}

fn precondition(message: &str, cause: impl Into<String>, hint: &str) -> AdminAnswer {
    conflict("precondition", message.to_owned(), cause.into(), hint)
}
