//! What a preset changes in the APIs.

use std::sync::Arc;

use api_core::{Emulation, LOCALSTACK_DOMAIN, QueueTemplate, QueueUrls, RegionIn};
use config::{EndpointStrategy, Options, Preset};
use topics::{Regions, Resource};

use super::declared_queues::declared;

/// Returns the preset. Those of emulators count only on a development server: they take any key and any region.
pub(crate) fn preset(options: &Options) -> Option<Preset> {
    let is_emulator = |preset: &Preset| matches!(preset, Preset::LocalStack | Preset::ElasticMq);
    options
        .compat
        .preset
        .filter(|preset| options.auth.dev || !is_emulator(preset))
}

/// Returns where the API answers as another program does, for a server that listens on this port.
pub(crate) fn of_api(options: &Options, bound_port: u16) -> Emulation {
    let compat = &options.compat;
    match preset(options) {
        Some(Preset::LocalStack) => Emulation {
            queue_urls: Some(queue_urls(options, bound_port)),
            shows_messages: true,
            ..Emulation::default()
        },
        Some(Preset::ElasticMq) => Emulation {
            account: Some(compat.account),
            auto_create: compat
                .auto_create
                .as_ref()
                .map(declared)
                .map(|queue| QueueTemplate {
                    attributes: queue.attributes,
                    tags: queue.tags,
                }),
            ..Emulation::default()
        },
        Some(Preset::TinyMq) => Emulation {
            is_tinymq: true,
            ..Emulation::default()
        },
        Some(Preset::SharedSqs) | None => Emulation::default(),
    }
}

/// Returns which names belong to which region, if regions have their own.
pub(crate) fn regions(options: &Options) -> Option<Arc<Regions>> {
    let is_home_shared = match preset(options)? {
        Preset::LocalStack => false,
        Preset::ElasticMq => true,
        Preset::TinyMq | Preset::SharedSqs => return None,
    };
    let queues = (options.queues.iter()).map(|queue| (Resource::Queue, queue.key.name.to_string()));
    let topics = (options.declared_topics.iter()).map(|topic| (Resource::Topic, topic.key.name.to_string()));
    Some(Arc::new(Regions {
        home: options.server.region.clone(),
        is_home_shared,
        declared: queues.chain(topics).collect(),
    }))
}

/// Without a strategy, URLs have the host of the request: that needs no DNS, and works from other containers and behind mapped ports.
fn queue_urls(options: &Options, bound_port: u16) -> QueueUrls {
    let chosen = options.compat.localstack_host.clone();
    let fixed = || Some(chosen.clone().unwrap_or_else(|| LOCALSTACK_DOMAIN.to_owned()));
    let (region_in, host) = match options.compat.endpoint_strategy {
        None => (RegionIn::Path, chosen.clone()),
        Some(EndpointStrategy::Dynamic) => (RegionIn::Path, None),
        Some(EndpointStrategy::Standard) => (RegionIn::SqsHost, fixed()),
        Some(EndpointStrategy::Domain) => (RegionIn::QueueHost, fixed()),
        Some(EndpointStrategy::Path) => (RegionIn::Path, fixed()),
        Some(EndpointStrategy::Off) => (RegionIn::Nowhere, fixed()),
    };
    QueueUrls {
        region_in,
        host,
        port: options.compat.localstack_port,
        bound_port,
    }
}
