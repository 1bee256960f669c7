//! The arguments and the steps of `holdfast cluster recover`.

use std::path::Path;
use std::process::ExitCode;

use broker::OsRandom;
use clap::{Arg, ArgAction, ArgMatches, Command};
use config::{Flags, NodeAddress, NodeFile, StoppedNode};

use super::plan::{Plan, refusal};
use crate::directory::locked_directory::{LockedDirectory, confirm};
use crate::directory::root_files::warn_of_root_files;
use crate::failure::Failure;
use crate::nodes::init::node_arguments;
use crate::nodes::node_file::{self, check_address, listen_for, secret};
use crate::verify::verb::json_argument;

const RISKS: &str = "\
Recovery makes this node the only member of a new cluster, and cannot be undone.
  - A follower can lack acknowledged entries. Of several survivors, take the highest term, then the highest entry.
  - Calls that were never answered may take effect.
  - The old nodes must stay off until their directories are moved aside: two of them would elect a leader.";

/// Returns the clap definition of the command.
pub fn command() -> Command {
    let flag = |name, help| Arg::new(name).long(name).action(ArgAction::SetTrue).help(help);
    Command::new("recover")
        .about("Turns a stopped node into the first node of a new cluster, when the majority or its addresses are lost")
        .after_help(format!(
            "{RISKS}\n\nIt keeps everything in the node's log, and writes the addresses to cluster.toml in the data directory. \
             If it is interrupted, run it again. Then start this node, and the others with empty data directories. For all \
             steps, run `holdfast docs disaster-recovery`.\n\n\
             Examples:\n  holdfast cluster recover --data-dir /var/lib/holdfast --advertise 10.0.1.11:7901 --dry-run\n\n\
             Exit codes: 0 done; 1 failed; 2 invalid argument or setting; 4 no such directory; 5 the old cluster may still have \
             a leader, the directory is in use or not a member's, or not confirmed; 8 damaged."
        ))
        .args(node_arguments())
        .arg(
            Arg::new("config")
                .long("config")
                .value_name("FILE")
                .help("The server's configuration file, if it has the cluster's secret or certificates"),
        )
        .arg(flag("dry-run", "Shows the last term, entry and time and the counts, and changes nothing"))
        .arg(flag("yes", "Skips the confirmation"))
        .arg(flag("drop-damaged", "Leaves out messages whose bodies are damaged, instead of refusing"))
        .arg(json_argument())
}

/// Runs the command.
pub fn run(matches: &ArgMatches) -> ExitCode {
    match recover(matches) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(matches.get_flag("json")),
    }
}

fn recover(matches: &ArgMatches) -> Result<(), Failure> {
    let stopped = LockedDirectory::open_used(matches)?;
    let directory = stopped.path();
    let is_json = matches.get_flag("json");
    let settings = settings(matches, &directory)?;
    let (advertise, listen) = addresses(matches, &settings, &stopped.root)?;

    let plan = Plan::make(&stopped, &settings, is_json)?;
    let mut document = plan.document();
    let is_dry_run = matches.get_flag("dry-run");
    if !is_json {
        plan.print();
    } else if is_dry_run {
        cli::say!("{document}");
    }

    plan.check_is_down()?;
    if !matches.get_flag("drop-damaged") {
        plan.check_is_intact()?;
    }

    if !is_json {
        cli::say!("{RISKS}");
    }
    if is_dry_run {
        return Ok(());
    }

    if is_json && !matches.get_flag("yes") {
        return Err(refusal(
            &directory,
            Failure::CONFLICT,
            RISKS,
            "pass --yes to confirm",
        ));
    }
    confirm(matches, "recover")
        .map_err(|(cause, hint)| refusal(&directory, Failure::CONFLICT, cause, &hint))?;

    let file = settings.file_with(&NodeFile {
        name: "",
        listen: &listen,
        advertise: &advertise,
        seeds: &plan.seeds(&advertise),
        secret: &secret(&OsRandom),
    });
    let (node, cluster) = convert(stopped, plan, &advertise, &file)?;

    if is_json {
        document["is_done"] = true.into();
        document["new_node"] = node.into();
        document["new_cluster"] = cluster.into();
        cli::say!("{document}");
    } else {
        cli::say!(
            "{directory} is now node {node}, the first of cluster {cluster}, at {advertise}\n  next: start it as usual, then the other \
             nodes with empty data directories; those in its cluster.seeds get a vote by themselves"
        );
    }
    Ok(())
}

fn settings(matches: &ArgMatches, directory: &str) -> Result<StoppedNode, Failure> {
    let mut flags = Flags::default();
    flags.set("data-dir", directory);
    if let Some(path) = matches.get_one::<String>("config") {
        flags.set("config", path);
    }
    StoppedNode::load(&flags).map_err(|error| {
        refusal(
            directory,
            Failure::USAGE,
            &format!("{}: {}", error.what, error.cause),
            &error.hint,
        )
    })
}

/// Returns the advertised address, normalized as a server would normalize it, and the listen address.
fn addresses(matches: &ArgMatches, settings: &StoppedNode, root: &Path) -> Result<(String, String), Failure> {
    let advertise = matches.get_one::<String>("advertise").expect("clap requires it");
    check_address("--advertise", advertise, root)?;
    let advertise = NodeAddress::parse(advertise).expect("it was checked").to_string();
    let given = matches.get_one::<String>("listen").map(String::as_str);
    let listen = given.or_else(|| settings.listen_for(&advertise));
    let listen = listen.map_or_else(|| listen_for(&advertise), str::to_owned);
    check_address("--listen", &listen, root)?;
    Ok((advertise, listen))
}

/// Converts the directory, and returns the ids of the new node and its cluster.
fn convert(
    stopped: LockedDirectory,
    plan: Plan,
    advertise: &str,
    file: &str,
) -> Result<(String, String), Failure> {
    let directory = stopped.path();
    let first = cluster::recovered_node(plan.survivor.next_index(), advertise, plan.former.id, &OsRandom);
    let first = first.expect("the index is above 0");

    plan.survivor
        .convert(stopped.disk, stopped.lock, &first.snapshot, &first.mark)
        .map_err(|error| Failure::from_journal(&directory, error))?;

    // Write the settings after the conversion: a failed conversion must leave a node that starts in its old cluster.
    node_file::replace(&stopped.root, file)?;
    warn_of_root_files(&stopped.root);

    Ok((format!("{:016x}", first.node), hex::encode(first.cluster)))
}
