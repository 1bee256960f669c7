//! The Rust library behind a proxy that answers in the server's place.

use std::future::pending;
use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_worker::{Client, Credentials, Event, NewJob, Worker};
use tokio::sync::mpsc;

use super::harness::server;
use crate::fixtures::gateway::{Fault, Gateway, PAGES};

#[tokio::test]
async fn a_proxys_page_is_an_outage_for_claims_once_the_worker_has_been_served() -> Result<()> {
    let server = server()?;
    let gateway = Gateway::start(&server)?;
    let client = Client::new(
        gateway.url.parse().map_err(anyhow::Error::msg)?,
        Credentials::new(None, None),
    )?;
    let worker = || Worker::new(client.clone(), "exports").lease(Duration::from_secs(600));
    let job = NewJob::new("export", &0)?.id("a");
    for page in PAGES {
        gateway.set(page);
        ensure!(worker().run_until(pending::<()>()).await.is_err());
        ensure!(client.submit_job("exports", &job).await.is_err());
    }

    gateway.set(Fault::None);
    client.submit_job("exports", &job).await?;
    let (sender, mut events) = mpsc::unbounded_channel();
    let proxy = gateway.clone();
    let worker = worker()
        .on_any(async |_, _| Ok(()))
        .observe(move |event| match event {
            Event::Finished(..) => proxy.set(PAGES[0]),
            Event::Unavailable(error) => sender.send(error.to_string()).expect("the test is listening"),
            Event::Reached(..) | Event::Notice(_) => {}
            _ => {}
        });
    let mut warnings = Vec::new();
    let outages = async {
        for page in PAGES.into_iter().skip(1).chain([Fault::None]) {
            warnings.extend(events.recv().await);
            gateway.set(page);
        }
    };
    worker.run_until(outages).await?;
    let is_outage = |warning: &String| warning.contains("check the proxy");
    ensure!(
        warnings.len() == PAGES.len() && warnings.iter().all(is_outage),
        "{warnings:?}"
    );
    Ok(())
}
