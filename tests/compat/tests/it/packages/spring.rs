//! `examples/spring`: Spring Cloud AWS, with Testcontainers' own LocalStack module on our image.

use anyhow::Result;
use harness::{Podman, skip, tool};

const PAGE: &str = include_str!("../../../../../docs/clients.md");
const SOURCE: [&str; 2] = [
    include_str!("../../../../../examples/spring/src/main/java/example/Orders.java"),
    include_str!("../../../../../examples/spring/src/test/java/example/OrdersTest.java"),
];

#[test]
fn spring_sends_receives_publishes_and_subscribes() -> Result<()> {
    let (Some(maven), Some(project)) = (tool("HOLDFAST_TEST_MAVEN"), tool("HOLDFAST_TEST_SPRING")) else {
        return skip("needs Maven and a JDK 25");
    };
    let Some(podman) = Podman::start(&["holdfast-localstack"])? else {
        return Ok(());
    };
    let mut test = podman.command(maven);
    test.args(["--offline", "surefire:test"]).current_dir(project);
    // A JVM that lives for seconds gains nothing from its second compiler.
    test.env("JAVA_TOOL_OPTIONS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC");
    let printed = podman.output(test.envs(podman.serve_api()?))?;
    assert!(
        printed.contains("Tests run: 1, Failures: 0, Errors: 0, Skipped: 0"),
        "{printed}"
    );
    Ok(())
}

#[test]
fn the_java_recipe_shows_the_projects_code() {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let source = words(&SOURCE.concat());
    let blocks = PAGE.split("```java\n").skip(1);
    let blocks: Vec<_> = blocks.filter_map(|rest| rest.split_once("```")).collect();
    assert_eq!(blocks.len(), 2);
    for (block, _) in blocks {
        assert!(source.contains(&words(block)), "not in examples/spring:\n{block}");
    }
}
