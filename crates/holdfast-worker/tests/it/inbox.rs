//! Messages to a workflow, checked with the test kit.

use std::time::Duration;

use holdfast_worker::testing::WorkflowTest;
use holdfast_worker::{Handler, Job};
use serde::Deserialize;
use serde_json::json;

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(start_paused = true)]
async fn each_message_is_received_once_despite_crashes() {
    let review = Handler::workflow(async |job: Job<()>, _| {
        let steps = job.steps();
        let mut verdicts = Vec::new();
        for round in 0..3 {
            steps.run(&format!("draft-{round}"), async |_| Ok(())).await?;
            let name = format!("verdict-{round}");
            verdicts.push(steps.receive_or(&name, "review", HOUR, "none".to_owned()).await?);
        }
        Ok(verdicts)
    });

    let test = WorkflowTest::new().handle("review", review);
    let run = test
        .send("review", "revise")
        .send("review", "approve")
        .run_twice("review", ())
        .await;
    assert_eq!(run.completion.output, json!(["revise", "approve", "none"]));
    assert_eq!(run.waited, HOUR);
}

#[tokio::test(start_paused = true)]
async fn a_select_takes_the_messages_in_order_and_a_signal_once() {
    let cart = Handler::workflow(async |job: Job<()>, _| {
        let steps = job.steps();
        let mut events = Vec::new();
        while let Some(event) = steps
            .select::<u32>(
                &format!("next-{}", events.len()),
                &["add", "remove"],
                &["checkout"],
                HOUR,
            )
            .await?
        {
            events.push((event.name, event.value));
        }
        Ok(events)
    });

    let test = WorkflowTest::new().handle("cart", cart).signal("checkout", 3);
    let run = test.send("remove", 1).send("add", 2).run_twice("cart", ()).await;
    assert_eq!(
        run.completion.output,
        json!([["remove", 1], ["add", 2], ["checkout", 3]])
    );
}

#[derive(Deserialize)]
struct Quote {
    price: u32,
}

#[tokio::test(start_paused = true)]
async fn a_value_that_lacks_a_field_stops_the_job_whatever_the_handler_catches() {
    let order = Handler::workflow(async |job: Job<()>, _| {
        let quote = job.steps().receive::<Quote>("quote", "quotes", None).await;
        Ok(quote.map_or(0, |quote| quote.price))
    });

    let test = WorkflowTest::new()
        .handle("order", order)
        .send("quotes", json!({}));
    assert_eq!(
        test.run_twice("order", ()).await.code.as_deref(),
        Some("invalid_output")
    );
}
