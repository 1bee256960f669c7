//! The workflows in the crate's README.

use std::time::Duration;

use holdfast_worker::testing::{State, WorkflowTest};
use holdfast_worker::{Handler, Job, JobError, NewJob, Steps};

#[rustfmt::skip] // As the README has it.
async fn publish(job: Job<u64>, _: Steps) -> Result<(), JobError> {
    let steps = job.steps();
    let photos = steps.run("list", async |_| photo_ids(job.payload).await).await?;
    let children = photos.iter().map(|photo| NewJob::new("resize", photo));
    let children = children.collect::<Result<Vec<_>, _>>()?;
    let sizes: Vec<u64> = steps.gather("resize", children, None).await?;
    if steps.signal_or("approved", Duration::from_secs(86_400), false).await? {
        steps.run("charge", async |key| charge(sizes.iter().sum(), key).await).await?;
    }
    steps.sleep("rest", Duration::from_secs(3_600)).await
}

#[rustfmt::skip] // As the README has it.
async fn order(job: Job<u64>, _: Steps) -> Result<(), JobError> {
    let steps = job.steps();
    let cents = job.payload;
    let undo = async |key: &str, payment: Option<String>| refund(payment, key).await;
    steps.step("pay").undo(undo).run(async move |key| pay(cents, key).await).await?;
    let verdict = steps.select::<()>("verdict", &[], &["shipped", "lost"], None).await?;
    if verdict.is_none_or(|signal| signal.name == "lost") {
        steps.rollback().await?;
    }
    Ok(())
}

async fn pay(cents: u64, _key: &str) -> Result<String, JobError> {
    Ok(format!("payment-{cents}"))
}

async fn refund(payment: Option<String>, _key: &str) -> Result<(), JobError> {
    assert_eq!(payment.as_deref(), Some("payment-7"));
    Ok(())
}

async fn photo_ids(album: u64) -> Result<Vec<u64>, JobError> {
    Ok(vec![album, album + 1])
}

async fn charge(bytes: u64, key: &str) -> Result<(), JobError> {
    assert_eq!((bytes, key.len()), (1_500, 32));
    Ok(())
}

#[tokio::test]
async fn the_album_of_the_guide_is_charged_after_its_approval() {
    let resize = Handler::with_output(async |job: Job<u64>, _| Ok(job.payload * 100));
    let test = WorkflowTest::new().handle("publish", Handler::workflow(publish));
    let test = test.handle("resize", resize).signal("approved", true);
    let run = test.run_twice("publish", 7).await;
    assert_eq!(run.state, State::Succeeded);
    assert_eq!(run.crashed, ["list", "charge"]);
    assert_eq!(run.waited, Duration::from_secs(3_600));
}

#[tokio::test]
async fn the_order_of_the_guide_is_refunded_if_it_is_lost() {
    let test = WorkflowTest::new().handle("order", Handler::workflow(order));
    let run = test.signal("lost", ()).run_twice("order", 7).await;
    assert_eq!(run.state, State::Succeeded);
    assert_eq!(run.crashed, ["pay", "undo:pay"]);
}
