//! The declaration of a route, which the server and the command line both compile against.

pub use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An endpoint of the admin API or the jobs API: the method, the path, and the types of the request and the response.
pub trait Route: 'static {
    /// The HTTP method.
    const METHOD: Method;
    /// The path, in which `{name}` stands for a field of [`Route::Path`].
    const PATH: &'static str;
    /// The path parameters.
    type Path;
    /// The query parameters.
    type Query;
    /// The JSON body of the request.
    type Body;
    /// The body of a successful response.
    type Reply;
}

/// The placeholder for a route that has no path parameters, no query or no body.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Nothing {}
