//! The image that takes ElasticMQ's place.

use std::fs;

use anyhow::{Result, ensure};
use harness::Sqs;
use serde_json::json;

use super::{bodies, follow, load_console, published, with_compose};

/// As ElasticMQ's users write it, but for the image. The first service keeps its messages; the second moves its ports,
/// which the image's own health check has to find.
const COMPOSE: &str = r#"
name: shop
services:
  sqs:
    image: holdfast-elasticmq
    ports: ["9324:9324", "9325:9325"]
    volumes:
      - ./custom.conf:/opt/elasticmq.conf:ro
      - ./data:/data
    healthcheck:
      test: ["CMD-SHELL", "wget -q -O - 'http://localhost:9324/?Action=ListQueues' | grep -q orders"]
  other:
    image: holdfast-elasticmq
    command: ["-Dconfig.file=/etc/elasticmq/queues.conf"]
    ports: ["19324:9400"]
    volumes:
      - ./other.conf:/etc/elasticmq/queues.conf
"#;
const CUSTOM: &str = r#"
include classpath("application.conf")
node-address { host = "*" }
messages-storage { enabled = true }
queues {
  orders {
    defaultVisibilityTimeout = 10 seconds
    deadLettersQueue { name = "orders-dead", maxReceiveCount = 3 }
  }
  orders-dead { }
}
"#;
const OTHER: &str =
    "rest-sqs.bind-port = 9400\nrest-stats.enabled = false\nqueues { events { fifo = true } }";

#[test]
fn a_compose_file_for_elasticmq_works_with_only_the_image_changed() -> Result<()> {
    let Some(podman) = with_compose(&[])? else {
        return Ok(());
    };
    for (name, text) in [
        ("compose.yaml", COMPOSE),
        ("custom.conf", CUSTOM),
        ("other.conf", OTHER),
    ] {
        fs::write(podman.folder().join(name), text)?;
    }
    follow(&podman, "In place of ElasticMQ", "docker compose up -d")?;
    podman.wait_until_healthy("shop-sqs-1")?;
    podman.wait_until_healthy("shop-other-1")?;
    load_console(9325)?;
    let health = podman.run(&["exec", "shop-other-1", "curl", "-sf", "http://sqs:9324/health"])?;
    ensure!(health == "OK", "{health}");
    let listed = Sqs::new(published(19324)).call("ListQueues", json!({}))?;
    let only = listed["QueueUrls"].as_array().map(Vec::as_slice);
    ensure!(
        matches!(only, Some([url]) if url.as_str().is_some_and(|url| url.ends_with("/000000000000/events.fifo"))),
        "{listed}"
    );

    let url = "http://localhost:9324/queue/orders";
    Sqs::new(published(9324)).call("SendMessage", json!({"QueueUrl": url, "MessageBody": "kept"}))?;
    podman.shell("docker rm --force --time 0 shop-sqs-1; docker compose up -d sqs")?;
    podman.wait_until_healthy("shop-sqs-1")?;
    ensure!(bodies(&mut Sqs::new(published(9324)), url)? == ["kept"]);
    Ok(())
}
