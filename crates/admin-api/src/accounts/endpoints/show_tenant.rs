//! `GET /api/v1/tenants/{tenant}`.

use crate::accounts::account::{Account, AccountPath};
use crate::routing::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing, Runs};

pub(crate) struct ShowTenant;

impl Endpoint for ShowTenant {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/tenants/{tenant}";
    const SUMMARY: &'static str = "Shows an account";
    const ACCESS: Access = Access::Viewer;
    const RUNS: Runs = Runs::Here;
    type Path = AccountPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Account;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Account, AdminAnswer> {
        let tenant = api.tenant(&call.path.tenant)?;
        api.account(tenant).await
    }
}
