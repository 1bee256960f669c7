//! The request rates of accounts.

#![allow(missing_docs, reason = "a comment would become a description in the schema")]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::route::{Method, Nothing, Route};

/// Request rates of an account on this node, per second, averaged over the last few seconds
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
pub struct Activity {
    pub requests: f64,
    pub sends: f64,
    pub receives: f64,
    pub empty_receives: f64,
    pub refused: f64,
    pub bytes_in: f64,
    pub bytes_out: f64,
}

/// Lists the request rates of accounts on the responding node, busiest first.
#[derive(Debug)]
pub struct ListActivity;

impl Route for ListActivity {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/activity";
    type Path = Nothing;
    type Query = ActivityQuery;
    type Body = Nothing;
    type Reply = ActivityList;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ActivityQuery {
    /// Maximum number of accounts
    pub max: Option<usize>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ActivityList {
    pub accounts: Vec<ActiveAccount>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ActiveAccount {
    pub account: String,
    /// The name of the account, if the account is managed
    pub name: Option<String>,
    pub per_second: Activity,
}
