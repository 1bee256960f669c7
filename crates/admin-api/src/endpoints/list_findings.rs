//! `GET /api/v1/findings`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::findings::{Finding, lines};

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
        let (survey, queues) = tokio::join!(api.survey(max_age), api.queue_findings(max_age));
        let is_wanted = |account| call.caller.sees(account) && only.is_none_or(|only| only == account);
        let of_nodes = survey.findings.iter();
        let of_nodes = of_nodes.filter(|finding| finding.subject.account.is_none_or(is_wanted));
        let of_queues = queues
            .iter()
            .flat_map(|queues| queues.seen_by(&call.caller, only));
        let nodes = || survey.nodes.iter();
        Ok(FindingList {
            findings: lines(of_nodes.chain(of_queues), api.broker.wall_now()),
            knows_queues: queues.is_some(),
            node: nodes()
                .find(|node| node.is_self)
                .and_then(|node| node.name.clone()),
            nodes: survey.nodes.len(),
            nodes_serving: survey.serving(),
            disk_seconds_left: nodes().filter_map(|node| node.vitals.disk_seconds_left).min(),
        })
    }
}
