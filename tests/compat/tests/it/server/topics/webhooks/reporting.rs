//! A failing webhook shows its URL, its last error and its waiting messages.

use anyhow::{Result, ensure};
use harness::cluster::Trio;
use harness::{Launch, Server, Shell, eventually, list};
use serde_json::json;

use super::receiver::{ACCOUNT, Receiver, publish_all, status};

#[test]
fn every_node_names_the_failing_webhook_and_not_the_healthy_one() -> Result<()> {
    let trio = Trio::form()?;
    let follower = &trio.nodes[(trio.leader()? + 1) % 3];
    let healthy = Receiver::start(|_| status(200))?;
    let failing = Receiver::start(|_| status(401))?;
    healthy.register(follower)?;
    failing.register(follower)?;

    publish_all(follower, 0..3)?;

    for command in ["status", "sub list events", "sub stats events"] {
        eventually(|| {
            let (printed, _) = Shell::of(follower).run(command)?;
            let printed = printed.replace("\n    ", " ");
            let errors: Vec<_> = printed
                .lines()
                .filter(|line| line.contains("401 Unauthorized"))
                .collect();

            ensure!(errors.len() == 1, "{command}: {printed}");
            ensure!(errors[0].contains(&failing.url()), "{command}: {printed}");
            ensure!(errors[0].contains("3 messages waiting"), "{command}: {printed}");
            Ok(())
        })?;
    }
    assert_eq!(failing.row(follower)?["totals"]["delivered"], 0);
    assert_eq!(healthy.row(follower)?["last_error"], json!(null));
    assert_eq!(failing.row(follower)?["state"], "failing");
    assert_eq!(healthy.row(follower)?["state"], "ok");

    let listed = Shell::of(follower).json("sub list events")?;
    for (receiver, state) in [(&healthy, "confirmed"), (&failing, "failing")] {
        let mut items = list(&listed["items"]).iter();
        let item = items.find(|item| item["subscriber"] == receiver.url());
        assert_eq!(item.map(|item| &item["state"]), Some(&json!(state)), "{listed}");
    }
    Ok(())
}

#[test]
fn a_viewer_does_not_see_the_path_of_a_failing_webhook() -> Result<()> {
    let launch = Launch::managed().variable("HOLDFAST_TOPICS_WEBHOOK_ALLOW", "127.0.0.1");
    let server = Server::start(launch)?;
    let rest = server
        .rest()
        .key(&server.admin().create_account("shop", ACCOUNT)?);
    let receiver = Receiver::start(|_| status(401))?;
    rest.post("/webhook/events", json!({ "url": receiver.url() }))?;
    (0..3).try_for_each(|number| rest.post("/publish/events", json!({ "n": number })).map(drop))?;

    let finding = server.admin().wait_for_finding("webhook_failing")?;
    assert_eq!(finding["url"], receiver.url());

    let token = server
        .admin()
        .create_operator("vera", "viewer", &[ACCOUNT], false)?;
    let viewer = server.admin().token(&token);

    let findings = viewer.get("/findings")?;
    ensure!(
        list(&findings["findings"])
            .iter()
            .any(|finding| finding["code"] == "webhook_failing")
    );
    for page in [
        findings,
        viewer.get(&format!("/topics/{ACCOUNT}/events/subscriptions"))?,
    ] {
        ensure!(!page.to_string().contains("secret-path"), "{page}");
    }
    Ok(())
}
