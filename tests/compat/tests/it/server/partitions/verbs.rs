//! The command line against instances with several partitions.

use anyhow::{Context, Result, ensure};
use harness::{Instances, Redis, RedisCluster, Server, Shell, eventually, list};
use serde_json::Value;

use super::account::{Account, QUEUE};
use super::deployment::launch;

/// Whether a line of a text begins with these cells.
fn has_row(text: &str, cells: &[&str]) -> bool {
    let mut lines = text.lines();
    lines.any(|line| line.split_whitespace().collect::<Vec<_>>().starts_with(cells))
}

#[test]
fn an_operator_adds_partitions_and_spreads_accounts_over_them() -> Result<()> {
    let redis = Redis::start(&[])?;
    let instances = Instances::start(launch(&redis.url()), 2, 1)?;
    let accounts: [Account; 3] = Account::several(&instances[0], 0)?;
    accounts[0].send(&instances[0], &["kept"])?;
    let shell = Shell::operator(&instances[1]);
    partitions_show_once_there_are_several(&instances, &shell, &accounts[0])?;
    a_rebalancing_asks_and_then_moves(&instances, &shell, &accounts)?;
    one_account_is_moved(&instances, &shell, &accounts[0])?;
    assert_eq!(accounts[0].drain(&instances[1])?, ["kept"]);
    Ok(())
}

fn partitions_show_once_there_are_several(
    instances: &Instances,
    shell: &Shell,
    account: &Account,
) -> Result<()> {
    let looks = ["status", "top --count 1"];
    for look in looks {
        let text = shell.done(look)?;
        ensure!(!text.to_lowercase().contains("partition"), "{text}");
    }
    // Instances that have just started need a moment to agree on the feature level.
    let said = eventually(|| shell.done("partition add --dry-run"))?;
    ensure!(
        said.starts_with("would send") && instances.partitions()?.len() == 1,
        "{said}"
    );
    let added = shell.json("partition add --count 2")?;
    ensure!(
        added["schema"] == "holdfast.partition.add/v1" && list(&added["partitions"]).len() == 3,
        "{added}"
    );
    instances.settle()?;

    let text = shell.done("partition list")?;
    ensure!(
        has_row(&text, &["PARTITION", "STATE", "OWNER"]) && has_row(&text, &["2", "available"]),
        "{text}"
    );
    let text = shell.done("partition list --accounts")?;
    ensure!(
        has_row(&text, &[&account.number, &account.name, "0", "1"]),
        "{text}"
    );
    for look in looks {
        let text = shell.done(look)?;
        ensure!(has_row(&text, &["ACCOUNT", "NAME", "PARTITION"]), "{text}");
        ensure!(has_row(&text, &[&account.number, QUEUE, "0"]), "{text}");
    }
    let text = shell.done("status")?;
    ensure!(text.contains("partitions: 3, owned by 2 instances\n"), "{text}");
    Ok(())
}

fn a_rebalancing_asks_and_then_moves(
    instances: &Instances,
    shell: &Shell,
    accounts: &[Account],
) -> Result<()> {
    let homes = || -> Result<Vec<usize>> {
        let homes = accounts.iter().map(|account| instances.home(&account.number));
        let mut homes = homes.collect::<Result<Vec<_>>>()?;
        homes.sort_unstable();
        Ok(homes)
    };
    let plan = shell.json("partition rebalance --dry-run")?;
    ensure!(list(&plan["moves"]).len() == 2, "{plan}");
    shell.fails("partition rebalance", 5, "This will move 2 accounts")?;
    assert_eq!(homes()?, [0, 0, 0]);
    let text = shell.done("partition rebalance --yes")?;
    ensure!(text.starts_with("moved 2 accounts\n"), "{text}");
    assert_eq!(homes()?, [0, 1, 2]);
    let text = shell.done("partition rebalance")?;
    ensure!(text.starts_with("no move would"), "{text}");
    Ok(())
}

fn one_account_is_moved(instances: &Instances, shell: &Shell, account: &Account) -> Result<()> {
    let name = &account.name;
    let number = &account.number;
    let from = instances.home(&account.number)?;
    let to = (from + 1) % 3;
    let there = format!("partition move {name} --to {to}");
    let back = format!("partition move {number} --to {from}");
    shell.fails("partition move nobody --to 1", 4, "nobody")?;
    shell.fails(
        &["partition", "move", name, "--to", "9"],
        4,
        "holdfast partition list",
    )?;
    shell.fails("partition add --count 5000", 2, "a smaller --count")?;
    let (text, code) = shell.run("partition add --count 0")?;
    ensure!(code == 2 && text.contains("at least 1"), "{code}: {text}");
    shell.fails(&back, 5, "partition")?;
    shell.fails(
        "redis accept-loss --partition 1 --yes",
        5,
        "the loss was not accepted",
    )?;
    shell.done(&format!("{there} --dry-run"))?;
    let listed = shell.json("ops list")?;
    ensure!(
        list(&listed["operations"]).len() == 2,
        "a dry run starts no move: {listed}"
    );

    let text = shell.done(&there)?;
    let expected = format!("moved account {number} from partition {from} to {to}");
    ensure!(
        text.starts_with(&expected) && instances.home(&account.number)? == to,
        "{text}"
    );

    let started = shell.json(&format!("{back} --no-wait"))?;
    let id = started["operation"].as_str().context("no operation")?;
    let text = shell.done(&["ops", "watch", id])?;
    let way = format!("{number} in partition {to}  partition {from}");
    ensure!(
        has_row(&text, &[id, "account_move", "completed"]) && text.contains(&way),
        "{text}"
    );
    assert_eq!(instances.home(&account.number)?, from);
    Ok(())
}

#[test]
fn verbs_say_which_partition_is_missing_and_conclude_nothing_from_it() -> Result<()> {
    let mut cluster = RedisCluster::start(3, &[])?;
    let instances = Instances::start(launch(&cluster.url()), 1, 2)?;
    let [served, lost] = Account::several(&instances[0], 0)?;
    let shell = Shell::operator(&instances[0]);
    let node = cluster.position(&instances.shard(instances.home(&lost.number)?)?)?;
    cluster.nodes[node].kill()?;

    let status: Value = eventually(|| {
        let status: Value = serde_json::from_str(&shell.exits("status --json", 3)?)?;
        ensure!(status["missing_partitions"][0] == 1, "{status}");
        Ok(status)
    })?;
    ensure!(status["partitions"][1]["available"] == false, "{status}");
    for look in ["status", "top --count 1", "tenant list", "find orders"] {
        let text = shell.exits(look, 3)?;
        let warnings = text
            .matches("incomplete, because partition 1 is unavailable")
            .count();
        ensure!(warnings == 1 && text.contains(&served.number), "{look}: {text}");
    }
    shell.exits("tenant list --json", 3)?;
    let text = shell.exits("tenant list", 3)?;
    ensure!(
        has_row(&text, &[&lost.number, &lost.name, "unavailable", "1", "?", "?"])
            && has_row(&text, &[&served.number, &served.name, "ok", "1", "1", "0"]),
        "{text}"
    );
    let text = shell.exits("partition list", 3)?;
    ensure!(
        has_row(&text, &["1", "unavailable"]) && text.contains("partition 1 is unavailable: "),
        "{text}"
    );
    let mut refusals = text.matches("Connection refused");
    ensure!(refusals.nth(1).is_none(), "a reason is given once: {text}");
    let (text, code) = shell.run("check ready")?;
    ensure!(
        code == 1 && text.contains("partition 1 is unavailable"),
        "{code}: {text}"
    );

    // A change is complete, although the usage that it looks up is not.
    shell.done(&["tenant", "suspend", &lost.name, "--yes"])?;
    shell.done(&["tenant", "resume", &lost.name])?;

    doctor_tells_a_part_from_the_whole(&instances[0], &lost)?;
    shell.fails("find invoices", 7, "partition 1")?;
    // Only one account with queues is in sight, but the other may be meant.
    shell.fails(&["queue", "purge", QUEUE, "--yes"], 7, "partition 1")
}

fn doctor_tells_a_part_from_the_whole(instance: &Server, lost: &Account) -> Result<()> {
    let (text, _) = Shell::of(instance).key(&lost.key).run("doctor")?;
    ensure!(
        text.contains("partition 1 is unavailable; the other partitions serve")
            && !text.contains("does not serve requests"),
        "{text}"
    );
    Ok(())
}
