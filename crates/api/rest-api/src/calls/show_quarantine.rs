//! Shows a queue's quarantined jobs, grouped by error code, kind and payload version.

use rest_model::replay::{Group, Groups, QuarantineQuery};
use rest_model::routes;

use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, READER, Reply, Shape, Time, filter, queue,
};

pub(crate) struct ShowQuarantine;

impl Call for ShowQuarantine {
    const METHOD: &'static str = routes::ShowQuarantine::METHOD_NAME;
    const PATH: &'static str = routes::ShowQuarantine::TEMPLATE;
    const SUMMARY: &'static str = "Counts the quarantined jobs, and shows up to 1,000 `groups` by `error_code`, `kind` and `payload_version`, the \
         largest first. Each has its `count`, the times `first` and `last`, and the `id` of one job.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<QuarantineQuery, Groups<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let query: QuarantineQuery = path.query()?;
        let filter = filter(
            query.code.as_deref(),
            query.kind.as_deref(),
            query.group.as_deref(),
            query.payload_version,
        )?;

        let home = context.broker.job_summary(key.clone()).await?.home;
        let snapshots = &path.resources.snapshots;
        let reply = snapshots.read(context.broker, key.tenant, |snapshot| {
            let quarantine = snapshot.quarantine(home, &filter);
            let groups = quarantine.groups.iter().map(|group| Group {
                error_code: group.error_code.map(Into::into),
                code: group.code.map(Into::into),
                kind: group.kind.map(Into::into),
                payload_version: group.payload_version,
                count: group.count,
                first: Time(group.first),
                last: Time(group.last),
                id: group.id.into(),
            });
            context.reply(&Groups {
                groups: groups.collect(),
                count: quarantine.count,
            })
        });
        Ok(reply.await?)
    }
}
