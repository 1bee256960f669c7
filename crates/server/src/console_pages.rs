//! What browsers get: the console on the control port, and directions to it on the data port.

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use http::{HeaderValue, StatusCode, header};

use crate::endpoints::{Endpoints, Port};
use crate::own_page::OwnPage;

/// Adds the console to the routes of the control port, and tells browsers neither to store their answers nor to guess their types.
pub(crate) fn add_to(router: Router) -> Router {
    router.layer(from_fn(serve))
}

async fn serve(request: Request, next: Next) -> Response {
    if let Some(answer) = console::answer(request.method(), request.uri(), request.headers()) {
        return answer.map(Body::from);
    }
    let mut answer = next.run(request).await;
    let headers = answer.headers_mut();
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    headers
        .entry(header::CACHE_CONTROL)
        .or_insert(HeaderValue::from_static("no-store"));
    answer
}

/// Tells a browser that opens the root of the data port where the console is. Programs get SQS's `MissingAction`, with the same status.
pub(crate) fn directions(request: &sqs_api::Request<'_>, endpoints: &Endpoints) -> Option<OwnPage> {
    let header = |name| request.headers.text(name).unwrap_or_default();
    let is_browser =
        header("user-agent").starts_with("Mozilla/") && header("accept").starts_with("text/html");
    if !is_browser || request.query.is_some_and(|query| !query.is_empty()) {
        return None;
    }
    let control = endpoints.seen_from(Port::Sqs, request.host()).control;
    let text = format!(
        "This is Holdfast's port for SQS and SNS clients.\n\n\
         The web console is on the control port: {control}/console/\n\
         If the server is in a container or behind a proxy, use the address at which that port is published.\n"
    );
    let mut page = OwnPage::new(StatusCode::BAD_REQUEST, "text/plain; charset=utf-8", text);
    page.headers
        .push(("x-content-type-options", "nosniff".to_owned()));
    Some(page)
}
