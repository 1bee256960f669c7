//! `GET /api/v1/findings`.

pub(crate) use admin_model::findings::ListFindings;
use admin_model::findings::{ExpiringCredential, FindingCode, FindingList, FindingsQuery};
use broker::{Broker, BrokerError};
use diagnosis::findings::{Finding, SentFinding, lines, of_unreadable_queues, page_of};
use serde::{Deserialize, Serialize};
use types::TenantId;

use crate::checkup::{QueueCheckup, Surveyor};
use crate::fanout::{Partitions, Question, numbers};
use crate::protocol::caller::{Caller, Role};
use crate::protocol::refusals::refused;
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::resolver::Resolver;
use crate::topics::subscriptions::{sees_secrets, without_path};

/// Number of findings in a page of one code.
const PAGE: usize = 100;

/// Returns whether `caller` may see `finding`. A finding about an expiring or expired token is visible only to admins
/// and to the token's owner.
fn is_shown_to(finding: &Finding, caller: &Caller) -> bool {
    let is_own = |credential: &ExpiringCredential| credential.name == *caller.name;
    !matches!(
        finding.code,
        FindingCode::TokenExpiring | FindingCode::TokenExpired
    ) || caller.role == Role::Admin
        || finding.numbers.credential.as_deref().is_some_and(is_own)
}

/// Returns the public form of findings, without the paths of webhooks' URLs unless `caller` may see secrets.
fn documents(mut findings: Vec<Finding>, caller: &Caller) -> Vec<admin_model::findings::Finding> {
    if !sees_secrets(caller) {
        for finding in &mut findings {
            finding.numbers.url = finding.numbers.url.take().map(without_path);
        }
    }
    findings.iter().map(Finding::document).collect()
}

/// A request for the findings about one partition's queues.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FindingsQuestion {
    only: Option<TenantId>,
    /// Always true. Without this field, an instance of 0.4.0 returns only some of its findings.
    accepts_any_code: bool,
    max_age: Option<u32>,
    /// The code whose findings are wanted unmerged, and the maximum number of them.
    #[serde(default)]
    unmerged: Option<(FindingCode, usize)>,
}

impl Endpoint for ListFindings {
    const SUMMARY: &'static str = "Lists what needs attention in queues, accounts and nodes, the worst first";
    const ACCESS: Access = Access::Viewer;
    const SHOWS_STATE: bool = false;
    type Services = (Surveyor, Resolver, Partitions, Broker);

    async fn run(
        (surveyor, resolver, partitions, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<FindingList, AdminAnswer> {
        let context = &call.context;
        let FindingsQuery {
            tenant,
            max_age,
            code,
            after,
        } = call.query;
        let start = after.unwrap_or_default();
        let end = start.saturating_add(PAGE);
        let only = resolver.optional_account(&context.caller, tenant.as_deref())?;

        let question = FindingsQuestion {
            only,
            accepts_any_code: true,
            max_age,
            unmerged: code.map(|code| (code, end.saturating_add(1))),
        };
        let (survey, gathered) = tokio::join!(
            surveyor.survey(max_age),
            partitions.gather(context, &question, only)
        );

        // Continue if the queues cannot be read, because the findings about the nodes matter most during such an
        // outage.
        let (parts, missing) = gathered.map(|all| (all.parts, all.missing)).unwrap_or_default();
        let is_wanted = |account| context.caller.sees(account) && only.is_none_or(|only| only == account);
        let of_nodes = survey
            .findings
            .iter()
            .filter(|finding| is_shown_to(finding, &context.caller));
        let of_nodes = of_nodes.filter(|finding| finding.subject.account.is_none_or(is_wanted));

        let knows_queues = !parts.is_empty();
        let of_queues: Vec<_> = parts
            .into_iter()
            .flat_map(|(_, part)| part)
            .map(Finding::from)
            .collect();

        let has_all_queues = knows_queues && missing.is_empty();
        let now = broker.wall_now();
        let unread = if has_all_queues {
            None
        } else {
            of_unreadable_queues(&survey.findings, now)
        };
        let all = of_nodes.chain(&of_queues).chain(&unread);
        let (findings, has_more) = match code {
            Some(code) => page_of(all, code, start..end, now),
            None => (lines(all, now), false),
        };

        let nodes = || survey.nodes.iter();
        Ok(FindingList {
            findings: documents(findings, &context.caller),
            next: has_more.then_some(end),
            complete: has_all_queues && survey.is_complete(),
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
    type Services = (QueueCheckup, Broker);

    async fn answer(
        &self,
        (checkup, broker): &Self::Services,
        context: &RequestContext,
    ) -> Result<Vec<SentFinding>, AdminAnswer> {
        let found = checkup.queue_findings(self.max_age).await;
        let found = found.ok_or_else(|| refused(&BrokerError::Unavailable(broker.partition_id())))?;

        let accounts = context.caller.accounts();
        let sees_webhooks = context.caller.sees_webhook_queues();
        let Some((code, max)) = self.unmerged else {
            let merged = found.visible(accounts, sees_webhooks, self.only);
            return Ok(merged.into_iter().map(SentFinding::from).collect());
        };

        let all = found.visible_unmerged(accounts, sees_webhooks, self.only);
        let (first, _) = page_of(all.into_iter(), code, 0..max, broker.wall_now());
        Ok(first.iter().map(SentFinding::from).collect())
    }
}
