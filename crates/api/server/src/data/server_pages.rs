//! The pages that the server itself serves on the data port: health and drain, plus extra pages with `--dev` or with a
//! preset (emulation of another product).

use api_core::{Answer, Request};
use config::{Options, Preset};
use http::StatusCode;
use telemetry::Metrics;

use super::localstack::{LocalStack, is_this_machine};
use super::own_page::{OwnPage, console_hint};
use crate::control::ControlPlane;
use crate::net::Origin;
use crate::node::{Health, METHODS, Reset, drain, emulation, reset, web_pages};

/// The non-API pages of the data port.
#[derive(Debug)]
pub(crate) struct ServerPages {
    pub(super) health: Health,
    reset: Option<Reset>,
    preset: Option<PresetPages>,
}

#[derive(Debug)]
enum PresetPages {
    LocalStack(LocalStack),
    ElasticMq,
    TinyMq(Box<ControlPlane>),
}

impl ServerPages {
    pub(crate) fn new(options: &Options, control: &ControlPlane) -> Self {
        Self {
            health: control.health.clone(),
            reset: control.reset.clone(),
            preset: emulation::preset(options).and_then(|preset| match preset {
                Preset::LocalStack => Some(PresetPages::LocalStack(LocalStack::new(&options.compat))),
                Preset::ElasticMq => Some(PresetPages::ElasticMq),
                Preset::TinyMq => Some(PresetPages::TinyMq(Box::new(control.clone()))),
                Preset::SharedSqs => None,
            }),
        }
    }

    pub(super) const fn localstack(&self) -> Option<&LocalStack> {
        match &self.preset {
            Some(PresetPages::LocalStack(localstack)) => Some(localstack),
            Some(PresetPages::ElasticMq | PresetPages::TinyMq(_)) | None => None,
        }
    }

    /// With the LocalStack preset, marks the service as running and adds CORS headers to an API response.
    pub(super) fn with_preset(&self, request: &Request<'_>, answer: Answer) -> Answer {
        let Some(localstack) = self.localstack() else {
            return answer;
        };
        localstack.note(answer.action);
        let headers = localstack.cors_headers(request).into_iter();
        headers.fold(answer, |answer, (name, value)| answer.with_header(name, &value))
    }

    /// Returns whether the request comes from a web page of another site and must be rejected. Applies only to a
    /// development server, which checks no credentials.
    pub(super) fn is_foreign_page(&self, request: &Request<'_>) -> bool {
        let localstack = self.localstack();
        if localstack.is_some_and(|localstack| localstack.allowed_origin(request).is_some()) {
            return false;
        }

        let sent = |name: &str| match request.headers.text(name) {
            Some(host) if localstack.is_some() && name == "host" && is_this_machine(host) => {
                Some("localhost")
            }
            value => value,
        };

        // Check both the `Host` header and the forwarded host, because a web page can send forwarded headers too.
        let is_foreign_at =
            |host| web_pages::is_foreign(|name| if name == "host" { Some(host) } else { sent(name) });
        self.health.gate.is_dev
            && (web_pages::is_foreign(sent) || request.forwarded_host.is_some_and(is_foreign_at))
    }

    /// Returns the response if the request is for one of the server's own pages, and `None` for an API request.
    pub(super) async fn answer(&self, request: &Request<'_>, origin: Option<&Origin>) -> Option<OwnPage> {
        let may_be_extra = self.preset.is_some() && request.method != "POST"
            || self.reset.is_some() && request.path == reset::PATH;
        if may_be_extra
            && !self.is_foreign_page(request)
            && let Some(page) = Box::pin(self.answer_extra(request, origin)).await
        {
            return Some(page);
        }

        if request.path == drain::PATH {
            let authorization = request.headers.text("authorization");
            return Some(
                self.health
                    .drain(request.method, request.query, authorization)
                    .await
                    .into(),
            );
        }

        let (status, body) = match (request.method, request.path) {
            ("OPTIONS", "*") => (StatusCode::NO_CONTENT, String::new()),
            ("GET", "/") => return console_hint(request, &self.health.endpoints),
            ("GET" | "HEAD" | "OPTIONS", path) => self.health.answer(path, request.host(), origin)?,
            (_, _) => return None,
        };

        let mut page = OwnPage::json((status, body));
        if request.method == "OPTIONS" && request.path != "*" {
            page.headers.push(("allow", METHODS.to_owned()));
        }
        Some(page)
    }

    /// Returns a page that exists only with a preset or with `--dev`.
    async fn answer_extra(&self, request: &Request<'_>, origin: Option<&Origin>) -> Option<OwnPage> {
        let health = &self.health;
        if let Some(reset) = &self.reset
            && request.path == reset::PATH
        {
            let has = |name: &str| request.headers.contains(name);
            return Some(reset.answer(request.method, request.query, has).await.into());
        }

        match (self.preset.as_ref()?, request.method, request.path) {
            (PresetPages::LocalStack(localstack), _, _) => localstack.page(request, health, origin),
            (PresetPages::ElasticMq, "GET" | "HEAD", "/health") => Some(match health.ready() {
                (StatusCode::OK, _) => {
                    OwnPage::new(StatusCode::OK, "text/plain; charset=UTF-8", "OK".to_owned())
                }
                not_ready => OwnPage::json(not_ready),
            }),
            (PresetPages::TinyMq(control), "GET" | "HEAD", "/metrics") => {
                let authorization = request.headers.text("authorization");
                Some(match health.gate.identify_scraper(authorization).await {
                    Ok(caller) => OwnPage::new(
                        StatusCode::OK,
                        Metrics::CONTENT_TYPE,
                        control.usual_metrics(&caller).await,
                    ),
                    Err(refused) => refused.into(),
                })
            }
            (PresetPages::ElasticMq | PresetPages::TinyMq(_), _, _) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl ServerPages {
        pub(crate) const fn without_extras(health: Health) -> Self {
            Self {
                health,
                reset: None,
                preset: None,
            }
        }
    }
}
