//! The routing table, and the lookup of a call by method and path.

use std::sync::LazyLock;

use api_core::{Access, ApiError, Context, Reply};
use bytes::Bytes;
use wire::{Family, rest_path};

use crate::call::{Call, CallParams, Route, family_of};
use crate::calls::{self, EmptyBody};
use crate::openapi::JobCalls;
use crate::resources::Resources;
use crate::{openapi, topics};

/// Declares the routing table, and the list of call names that metrics use.
macro_rules! routes {
    ($($($module:ident)::+ => $call:ident,)+) => {
        static TABLE: &[Route] = &[$(Route::new::<$($module::)+$call>(stringify!($call)),)+];

        /// The names of the calls, as metrics and other lists label them.
        pub static CALLS: &[&str] = &[$(stringify!($call),)+];
    };
}

routes! {
    calls::submit_job => SubmitJob,
    calls::submit_jobs => SubmitJobs,
    calls::claim_jobs => ClaimJobs,
    calls::claim_from_queues => ClaimFromQueues,
    calls::heartbeat_job => HeartbeatJob,
    calls::set_job_result => SetJobResult,
    calls::succeed_job => SucceedJob,
    calls::fail_job => FailJob,
    calls::snooze_job => SnoozeJob,
    calls::add_parts => AddParts,
    calls::suspend_job => SuspendJob,
    calls::signal_job => SignalJob,
    calls::send_to_job => SendToJob,
    calls::list_parts => ListParts,
    calls::list_rows => ListRows,
    calls::report_jobs => ReportJobs,
    calls::run_job => RunJob,
    calls::cancel_job => CancelJob,
    calls::replay_job => ReplayJob,
    calls::discard_job => DiscardJob,
    calls::show_job => ShowJob,
    calls::list_jobs => ListJobs,
    calls::act_on_jobs => RunJobs,
    calls::act_on_jobs => CancelJobs,
    calls::act_on_jobs => DiscardJobs,
    calls::pause_jobs => PauseJobs,
    calls::pause_jobs => ResumeJobs,
    calls::show_quarantine => ShowQuarantine,
    calls::start_replay => StartReplay,
    calls::show_replay => ShowReplay,
    calls::stop_replay => StopReplay,
    calls::job_limits => SetLimits,
    calls::job_limits => ShowLimits,
    calls::job_limits => RemoveLimits,
    calls::list_held_groups => ListHeldGroups,
    calls::put_schedule => PutSchedule,
    calls::show_schedule => ShowSchedule,
    calls::list_schedules => ListSchedules,
    calls::pause_schedule => PauseSchedule,
    calls::resume_schedule => ResumeSchedule,
    calls::run_schedule => RunSchedule,
    calls::delete_schedule => DeleteSchedule,
    topics::publish => PublishMessage,
    topics::consume => ConsumeMessages,
    topics::lease => AckMessage,
    topics::lease => NackMessage,
    topics::lease => ExtendLease,
    topics::requeue => RequeueMessage,
    topics::stream => StreamTopic,
    topics::topic => AddTopic,
    topics::topic => ShowTopics,
    topics::archive => ShowArchive,
    topics::archive => SetArchive,
    topics::archive => RemoveArchive,
    topics::replay => ReplayTopic,
    topics::replay => ShowTopicReplay,
    topics::replay => CancelTopicReplay,
    topics::group => AddGroup,
    topics::group => ShowGroups,
    topics::group => RemoveGroup,
    topics::webhook => AddWebhook,
    topics::webhook => RemoveWebhook,
    topics::webhook => ShowWebhooks,
    topics::queue => AddQueue,
    topics::queue => ShowQueues,
    topics::publish => PublishText,
    topics::consume => ConsumeOne,
    topics::consume => PeekQueue,
    topics::queue => EmptyQueue,
    topics::queue => RemoveQueue,
    topics::queue => RedriveQueue,
    self => ShowOpenApi,
}

/// The call that returns the OpenAPI document. Defined here because the document is built from [`TABLE`].
struct ShowOpenApi;

impl Call for ShowOpenApi {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/openapi.json";
    const SUMMARY: &'static str = "Describes the calls about topics and jobs in OpenAPI 3.";
    const ACCESS: Access = Access::OwnerOrAllowed("GetQueueUrl");
    type Body<'a> = EmptyBody;

    async fn run<'a>(context: &'a Context<'a>, _: CallParams<'a>, _: EmptyBody) -> Result<Reply, ApiError> {
        static DOCUMENT: LazyLock<Bytes> = LazyLock::new(|| openapi::document(TABLE).to_string().into());
        Ok(Reply {
            body: DOCUMENT.clone(),
            ..context.reply(&())
        })
    }
}

pub(crate) fn routes_of(family: Family) -> impl Iterator<Item = &'static Route> {
    TABLE.iter().filter(move |route| family_of(route.path) == family)
}

/// The name, the method and the path template of a call.
#[derive(Debug, Clone, Copy)]
pub struct CallRoute {
    /// The name, as in [`CALLS`].
    pub name: &'static str,
    /// The HTTP method.
    pub method: &'static str,
    /// The path, with variables such as `{queue}`.
    pub path: &'static str,
}

/// Returns the routes of all calls, in the order in which a request is matched.
pub fn call_routes() -> impl Iterator<Item = CallRoute> {
    TABLE.iter().map(|route| CallRoute {
        name: route.name,
        method: route.method,
        path: route.path,
    })
}

/// Returns the OpenAPI description of the job calls.
pub fn job_calls() -> JobCalls {
    JobCalls::from_routes(routes_of(Family::Jobs))
}

/// Finds the route for a method and a path, and extracts the path parameters.
pub(crate) fn find<'a>(
    method: &str,
    path: &'a str,
    query: Option<&'a str>,
    resources: &'a Resources,
) -> Result<(&'static Route, CallParams<'a>), ApiError> {
    let own = rest_path(path).map_or("", |(_, own)| own);
    let at = |route: &'static Route| {
        Some((
            route,
            route.match_path(own, query.unwrap_or_default(), resources)?,
        ))
    };

    let found = TABLE.iter().filter(|route| route.method == method).find_map(at);
    found.ok_or_else(|| {
        let methods: Vec<_> = TABLE
            .iter()
            .filter_map(at)
            .map(|(route, _)| route.method)
            .collect();
        if methods.is_empty() {
            ApiError::NoSuchPath
        } else {
            ApiError::OtherMethod(methods.join(", "))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_leads_to_its_call() {
        let resources = Resources::new(None, &Default::default());
        let found = |method: &str, path: &'static str| {
            let (route, params) = find(method, path, None, &resources)?;
            Ok((route.name, params.queue, params.id))
        };
        assert_eq!(found("PUT", "/jobs/q/a-1"), Ok(("SubmitJob", "q", "a-1")));
        assert_eq!(
            found("GET", "/behind/a/proxy/jobs/q/a-1"),
            Ok(("ShowJob", "q", "a-1"))
        );
        assert_eq!(found("POST", "/ack/a/b/1"), Ok(("AckMessage", "a/b", "1")));
        assert_eq!(
            found("GET", "/api/topics/a/b/replays/1"),
            Ok(("ShowTopicReplay", "a/b", "1"))
        );
        assert_eq!(found("GET", "/api/topics/a/b/1"), Err(ApiError::NoSuchPath));
        assert_eq!(
            found("GET", "/api/topics/queue/archive"),
            Ok(("ShowArchive", "queue", "archive"))
        );
        assert_eq!(rest_path("/000000000000/jobs"), None);
        assert_eq!(found("GET", "/limits/q/groups"), Ok(("ListHeldGroups", "q", "")));
        assert_eq!(found("POST", "/jobs/q/a-1/fail"), Ok(("FailJob", "q", "a-1")));
        assert_eq!(found("POST", "/jobs/q/a-1/fall"), Err(ApiError::NoSuchPath));
        assert_eq!(
            found("PUT", "/claims/q"),
            Err(ApiError::OtherMethod("POST".to_owned()))
        );
    }
}
