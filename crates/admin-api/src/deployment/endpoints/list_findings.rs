//! `GET /api/v1/findings`.

use broker::BrokerError;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::TenantId;

use crate::findings::{Finding, SentFinding, lines};
use crate::parts::{Question, numbers};
use crate::protocol::refusals::refused;
use crate::routing::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};

pub(crate) struct ListFindings;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FindingsQuery {
    /// Only this account, by number or name, and what affects all accounts
    tenant: Option<String>,
    /// Accepts an answer that is up to so many seconds old
    max_age: Option<u32>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct FindingList {
    /// The worst first, then the oldest
    findings: Vec<Finding>,
    /// False while this node cannot read its queues: their findings are missing then
    knows_queues: bool,
    /// The node that answers, as findings name it
    node: Option<String>,
    nodes: usize,
    nodes_serving: usize,
    /// Until the first disk is full, at the pace of the last hour; null if none is filling
    disk_seconds_left: Option<u64>,
    /// Partitions that are unavailable, and so are not covered
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    missing_partitions: Vec<u32>,
}

/// Asks for the findings of a partition's queues.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct FindingsQuestion {
    only: Option<TenantId>,
    max_age: Option<u32>,
}

impl Endpoint for ListFindings {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/findings";
    const SUMMARY: &'static str = "Lists what needs attention in queues, accounts and nodes, the worst first";
    const ACCESS: Access = Access::Viewer;
    const SHOWS_STATE: bool = false;
    type Path = Nothing;
    type Query = FindingsQuery;
    type Body = Nothing;
    type Reply = FindingList;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<FindingList, AdminAnswer> {
        let FindingsQuery { tenant, max_age } = call.query;
        let only = tenant.map(|named| api.tenant(&named)).transpose()?;
        let question = FindingsQuestion { only, max_age };
        let (survey, gathered) = tokio::join!(api.survey(max_age), api.gather(&question, only));
        // Trouble must be shown, most of all when the queues cannot be read.
        let (parts, missing) = gathered.map(|all| (all.parts, all.missing)).unwrap_or_default();
        let is_wanted = |account| call.caller.sees(account) && only.is_none_or(|only| only == account);
        let of_nodes = survey.findings.iter();
        let of_nodes = of_nodes.filter(|finding| finding.subject.account.is_none_or(is_wanted));
        let knows_queues = !parts.is_empty();
        let of_queues = Vec::from_iter(parts.into_iter().flat_map(|(_, part)| part).map(Finding::from));
        let nodes = || survey.nodes.iter();
        Ok(FindingList {
            findings: lines(of_nodes.chain(&of_queues), api.broker.wall_now()),
            knows_queues,
            node: nodes()
                .find(|node| node.is_self)
                .and_then(|node| node.name.clone()),
            nodes: survey.nodes.len(),
            nodes_serving: survey.serving(),
            disk_seconds_left: nodes().filter_map(|node| node.vitals.disk_seconds_left).min(),
            missing_partitions: numbers(&missing),
        })
    }
}

impl Question for FindingsQuestion {
    const NAME: &'static str = "findings";
    type Part = Vec<SentFinding>;

    async fn answer(&self, api: &AdminApi) -> Result<Vec<SentFinding>, AdminAnswer> {
        let found = api.queue_findings(self.max_age).await;
        let found = found.ok_or_else(|| refused(&BrokerError::Unavailable(api.broker.partition_id())))?;
        Ok(found
            .seen_by(&api.caller, self.only)
            .into_iter()
            .map(SentFinding::from)
            .collect())
    }
}
