//! The pages that the data port has only with a preset or with `--dev`.

use api_core::Request;
use config::{Options, Preset};
use http::StatusCode;
use telemetry::Metrics;

use super::localstack::LocalStack;
use super::own_page::OwnPage;
use crate::control::ControlPlane;
use crate::node::{Health, Reset, emulation, reset};

/// The pages of one server. The default has none.
#[derive(Debug, Default)]
pub(crate) struct ExtraPages {
    reset: Option<Reset>,
    preset: Option<PresetPages>,
}

#[derive(Debug)]
enum PresetPages {
    LocalStack(LocalStack),
    ElasticMq,
    TinyMq(Box<ControlPlane>),
}

impl ExtraPages {
    pub(crate) fn new(options: &Options, control: &ControlPlane) -> Self {
        Self {
            reset: control.reset.clone(),
            preset: emulation::preset(options).and_then(|preset| match preset {
                Preset::LocalStack => Some(PresetPages::LocalStack(LocalStack::new(
                    options.compat.cors_origins.clone(),
                ))),
                Preset::ElasticMq => Some(PresetPages::ElasticMq),
                Preset::TinyMq => Some(PresetPages::TinyMq(Box::new(control.clone()))),
                Preset::SharedSqs => None,
            }),
        }
    }

    pub(crate) const fn localstack(&self) -> Option<&LocalStack> {
        match &self.preset {
            Some(PresetPages::LocalStack(localstack)) => Some(localstack),
            Some(PresetPages::ElasticMq | PresetPages::TinyMq(_)) | None => None,
        }
    }

    /// Whether a request may be for one of them. It is quick: every request is asked about.
    pub(crate) fn may_answer(&self, request: &Request<'_>) -> bool {
        self.preset.is_some() && request.method != "POST"
            || self.reset.is_some() && request.path == reset::PATH
    }

    /// Answers a request, if it is for one of them.
    pub(crate) async fn answer(&self, request: &Request<'_>, health: &Health) -> Option<OwnPage> {
        if let Some(reset) = self.reset.as_ref().filter(|_| request.path == reset::PATH) {
            let has = |name: &str| request.headers.contains(name);
            return Some(reset.answer(request.method, request.query, has).await.into());
        }
        match (self.preset.as_ref()?, request.method, request.path) {
            (PresetPages::LocalStack(localstack), _, _) => localstack.page(request, health),
            (PresetPages::ElasticMq, "GET" | "HEAD", "/health") => Some(match health.ready() {
                (StatusCode::OK, _) => {
                    OwnPage::new(StatusCode::OK, "text/plain; charset=UTF-8", "OK".to_owned())
                }
                not_ready => OwnPage::json(not_ready),
            }),
            // As in TinyMQ, they need the token: this port is the one that strangers reach.
            (PresetPages::TinyMq(control), "GET" | "HEAD", "/metrics") => {
                Some(match health.gate.check(request.headers.text("authorization")) {
                    Ok(()) => OwnPage::new(
                        StatusCode::OK,
                        Metrics::CONTENT_TYPE,
                        control.usual_metrics().await,
                    ),
                    Err(refused) => refused.into(),
                })
            }
            (PresetPages::ElasticMq | PresetPages::TinyMq(_), _, _) => None,
        }
    }
}
