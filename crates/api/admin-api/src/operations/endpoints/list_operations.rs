//! `GET /api/v1/operations`.

pub(crate) use admin_model::operations::ListOperations;
use admin_model::operations::OperationList;

use crate::operations::operation::OperationIndex;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::resolver::Resolver;

impl Endpoint for ListOperations {
    const SUMMARY: &'static str = "Lists long-running operations: bulk actions on messages and jobs, replays of topics, and moves of accounts";
    const ACCESS: Access = Access::Viewer;
    type Services = (OperationIndex, Resolver);

    async fn run(
        (operation_index, resolver): &Self::Services,
        call: Call<Self>,
    ) -> Result<OperationList, AdminAnswer> {
        let context = &call.context;
        let tenant = call
            .query
            .tenant
            .map(|named| resolver.own_account(&context.caller, &named))
            .transpose()?;

        let after = call.query.after.unwrap_or_default();
        operation_index
            .operation_list(context, tenant, after, call.query.max, call.query.max_age)
            .await
    }
}
