//! A file within its size limit that would take too much memory to parse is rejected by name.

#![cfg(target_os = "linux")]

use anyhow::{Result, ensure};

use crate::fixtures::transfer::Desk;

/// Runs a command with 512 MiB of memory, and checks that the command rejects `file` with exit code 2 and this cause.
fn check_rejected(desk: &Desk, command: &str, file: &str, cause: &str) -> Result<()> {
    let line = format!("ulimit -v 524288; $H {}", command.replace("FILE", file));
    let output = desk.run(&line, 2, cause)?;
    ensure!(output.contains(file), "{line}: {output}");
    Ok(())
}

fn check_too_costly(desk: &Desk, command: &str, file: &str) -> Result<()> {
    check_rejected(desk, command, file, "more than 256 MiB")
}

/// Returns 40 lines, each of which doubles the value of the line before.
fn doubling_lines() -> String {
    let doubled = |number: u32| format!("a{}=${{a{number}}}${{a{number}}}\n", number + 1);
    "a0=x\n".to_owned() + &(0..40).map(doubled).collect::<String>()
}

#[test]
fn json_with_too_many_values_is_rejected() -> Result<()> {
    let desk = Desk::with(&["q"])?;
    let objects = r#"{"a":0},"#.repeat(900_000);
    desk.write("list.json", format!("[{objects}0]"))?;
    desk.write("message.json", format!(r#"{{"Body":"b","more":[{objects}0]}}"#))?;

    check_too_costly(&desk, "definitions import FILE", "list.json")?;
    check_too_costly(&desk, "definitions diff FILE", "message.json")?;
    check_too_costly(&desk, "import FILE q", "message.json")?;
    check_too_costly(&desk, "config migrate FILE", "message.json")
}

#[test]
fn toml_with_too_many_values_is_rejected() -> Result<()> {
    let desk = Desk::with(&[])?;
    desk.write("numbers.toml", format!("a=[{}]", "0,".repeat(8_000_000)))?;
    desk.write("tables.toml", format!("a=[{}]", "{a=0},".repeat(500_000)))?;

    check_too_costly(&desk, "config validate --config FILE", "numbers.toml")?;
    check_too_costly(&desk, "config validate --config FILE", "tables.toml")
}

#[test]
fn substitutions_that_double_a_value_on_each_line_are_rejected() -> Result<()> {
    let desk = Desk::with(&[])?;
    let reversed: Vec<_> = doubling_lines().lines().rev().map(str::to_owned).collect();
    desk.write("forward.conf", doubling_lines())?;
    desk.write("backward.conf", reversed.join("\n"))?;
    desk.write("itself.conf", "a=x\n".to_owned() + &"a=${a}${a}\n".repeat(40))?;
    desk.write("including.conf", "queues { include \"forward\" }")?;
    desk.write("forward.env", doubling_lines())?;

    for file in [
        "forward.conf",
        "backward.conf",
        "itself.conf",
        "including.conf",
        "forward.env",
    ] {
        check_too_costly(&desk, "config migrate FILE", file)?;
    }
    check_too_costly(
        &desk,
        "config validate --dev --compat elasticmq -Dconfig.file=FILE",
        "forward.conf",
    )
}

#[test]
fn nesting_that_would_overflow_the_stack_is_rejected() -> Result<()> {
    let desk = Desk::with(&[])?;
    let chain = (0..5_000).map(|number| format!("a{number}=${{a{}}}\n", number + 1));
    desk.write("chain.conf", chain.collect::<String>())?;
    desk.write("key.conf", "a.".repeat(50_000) + "a=1")?;
    desk.write("appends.conf", "a+=1\n".repeat(5_000))?;

    check_rejected(&desk, "config migrate FILE", "chain.conf", "128 levels")?;
    check_rejected(&desk, "config migrate FILE", "key.conf", "128 levels")?;
    check_rejected(&desk, "config migrate FILE", "appends.conf", "1000 settings")
}
