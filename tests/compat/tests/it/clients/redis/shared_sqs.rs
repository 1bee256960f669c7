//! Holdfast in the place of shared-sqs: the commands, flags, variables and keys of its operators work unchanged.

use anyhow::Result;
use harness::{Flavor, Port, Redis, Scratch, run_script};

/// Runs one function of the script.
fn run(function: &str, password: Option<&str>) -> Result<()> {
    let mut arguments = vec!["--appendonly", "yes", "--appendfsync", "always"];
    arguments.extend(
        password
            .into_iter()
            .flat_map(|password| ["--requirepass", password]),
    );
    let redis = Redis::start(&arguments)?;
    let ports = [
        Port::reserve()?,
        Port::reserve()?,
        Port::reserve()?,
        Port::reserve()?,
    ];
    let cli = Flavor::Redis.program()?.with_file_name("redis-cli");
    let mut variables = vec![
        ("cli", cli.display().to_string()),
        ("redis_port", redis.port().to_string()),
    ];
    let names = ["a", "a_control", "b", "b_control"].into_iter();
    variables.extend(names.zip(ports.iter().map(|port| port.number().to_string())));
    variables.extend(password.map(|password| ("REDISCLI_AUTH", password.to_owned())));
    let script = format!(
        ". '{}/clients/shared_sqs.sh'; {function}",
        env!("CARGO_MANIFEST_DIR")
    );
    run_script(Scratch::new("shared-sqs")?.path(), &script, &variables).map(drop)
}

#[test]
fn the_standby_takes_over_after_kill_9() -> Result<()> {
    run("two_copies", None)
}

#[test]
fn the_environment_file_a_rolling_upgrade_and_a_rollback_work() -> Result<()> {
    run("two_machines", Some("p@ss/word"))
}
