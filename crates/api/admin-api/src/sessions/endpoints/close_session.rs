//! `DELETE /api/v1/session`.

use schemars::JsonSchema;
use serde::Serialize;

use crate::access::gate::Gate;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint, Method, Nothing, Route};
use crate::sessions::signed_in::CookieReply;

pub(crate) struct CloseSession;

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "SignedOut")]
pub(crate) struct SignOutReply {}

impl Route for CloseSession {
    const METHOD: Method = Method::DELETE;
    const PATH: &'static str = "/api/v1/session";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = CookieReply<SignOutReply>;
}

impl Endpoint for CloseSession {
    const SUMMARY: &'static str = "Signs out, and deletes the cookie";
    const ACCESS: Access = Access::Viewer;
    type Services = Gate;

    async fn run(gate: &Self::Services, call: Call<Self>) -> Result<Self::Reply, AdminAnswer> {
        gate.close_session(&call.browser).await?;
        Ok(CookieReply(SignOutReply {}, Some(call.browser.set_cookie(None))))
    }
}
