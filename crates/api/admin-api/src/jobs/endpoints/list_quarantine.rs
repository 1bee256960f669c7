//! `GET /api/v1/quarantine`: the quarantined jobs of all queues, in groups.

use std::cmp::Reverse;
use std::sync::Arc;

use admin_model::encoded_json::EncodedJson;
pub(crate) use admin_model::jobs::ListQuarantine;
use admin_model::jobs::{GroupReplay, QuarantineGroup, QuarantineGroups, ReplayProgress};
use broker::Broker;
use job_core::limits::GROUPS_MAX;
use queue_core::Tenants;
use rest_model::time::Time;
use serde::{Deserialize, Serialize};
use topics::timestamp;
use types::WallTime;

use crate::access::directory::Directory;
use crate::accounts::account::name_of;
use crate::fanout::{Partitions, Question, numbers};
use crate::jobs::criteria::read;
use crate::jobs::lists::{JobIndex, LISTED_GROUPS_MAX, Scope, scope_of};
use crate::jobs::row::seconds_between;
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::found_jobs::FoundGroup;
use crate::state::resolver::Resolver;

const GROUPS: usize = 20;

/// A request for the largest quarantine groups of one partition.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct QuarantineQuestion {
    scope: Scope,
    max: usize,
    max_age: Option<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct QuarantinePart {
    /// The groups, each with its job count and the time at which its oldest job was quarantined.
    groups: Vec<(u64, WallTime, EncodedJson<QuarantineGroup>)>,
    total_groups: usize,
    count: u64,
    age_seconds: f64,
}

impl Endpoint for ListQuarantine {
    const SUMMARY: &'static str =
        "Groups the quarantined jobs of all queues by error code, kind and payload version";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Partitions);

    async fn run(
        (resolver, partitions): &Self::Services,
        call: Call<Self>,
    ) -> Result<QuarantineGroups, AdminAnswer> {
        let context = &call.context;
        let query = call.query;

        let offset = |text: &str| {
            text.parse::<usize>()
                .ok()
                .filter(|offset| *offset < LISTED_GROUPS_MAX)
        };
        let first = read(
            "after",
            query.after,
            offset,
            "it must be `next` of the previous page",
        )?
        .unwrap_or(0);
        let end = (first + query.max.unwrap_or(GROUPS).clamp(1, GROUPS_MAX)).min(LISTED_GROUPS_MAX);
        // The groups of the earlier pages can be in any partition, so each partition returns all groups up to the end.
        let question = QuarantineQuestion {
            scope: scope_of(resolver, &context.caller, query.tenant, query.queue)?,
            max: end,
            max_age: query.max_age,
        };

        let gathered = partitions
            .gather(context, &question, question.scope.only())
            .await?
            .require_any()?;

        let mut all = QuarantinePart::default();
        for (_, part) in gathered.parts {
            all.groups.extend(part.groups);
            all.total_groups += part.total_groups;
            all.count += part.count;
            all.age_seconds = all.age_seconds.max(part.age_seconds);
        }

        all.groups
            .sort_by_key(|(count, first, _)| (Reverse(*count), *first));
        Ok(QuarantineGroups {
            groups: all
                .groups
                .into_iter()
                .take(end)
                .skip(first)
                .map(|(.., group)| group)
                .collect(),
            next: (end < all.total_groups.min(LISTED_GROUPS_MAX)).then(|| end.to_string()),
            total_groups: all.total_groups,
            count: all.count,
            sample_age_seconds: all.age_seconds,
            missing_partitions: numbers(&gathered.missing),
        })
    }
}

impl Question for QuarantineQuestion {
    const NAME: &'static str = "quarantine";
    type Part = QuarantinePart;
    type Services = (JobIndex, Broker, Arc<Directory>);

    async fn answer(
        &self,
        (job_index, broker, directory): &Self::Services,
        _: &RequestContext,
    ) -> Result<QuarantinePart, AdminAnswer> {
        let computed = job_index.list_quarantine(&self.scope, self.max_age).await?;
        let found = &computed.answer;
        let tenants = directory.records().tenants;
        let now = broker.wall_now();

        let groups = found.groups.iter().take(self.max);
        Ok(QuarantinePart {
            groups: groups
                .map(|group| {
                    (
                        group.count,
                        group.first,
                        EncodedJson::new(&group_document(group, &tenants, now)),
                    )
                })
                .collect(),
            total_groups: found.total_groups,
            count: found.count,
            age_seconds: computed.age_seconds(),
        })
    }
}

fn group_document(group: &FoundGroup, tenants: &Tenants, now: WallTime) -> QuarantineGroup {
    let code = if group.is_selectable {
        group.error_code.clone()
    } else {
        None
    };

    QuarantineGroup {
        account: group.queue.tenant.to_string(),
        tenant: name_of(tenants, group.queue.tenant),
        queue: group.queue.name.to_string(),
        error_code: group.error_code.clone(),
        reason: group.code.clone(),
        kind: group.kind.clone(),
        payload_version: group.payload_version,
        count: group.count,
        since: timestamp(group.first),
        since_seconds: seconds_between(group.first, now),
        replay: code.map(|code| GroupReplay {
            code,
            kind: group.kind.clone(),
            payload_version: group.payload_version,
            until: timestamp(group.last),
            max: group.count,
        }),
        replaying: group.replaying.as_ref().map(|replay| ReplayProgress {
            replayed: replay.replayed,
            to_replay: replay.to_replay(),
            started: Time(replay.started).to_string(),
        }),
        is_behind_replay: group.is_behind_replay,
    }
}
