//! `holdfast cluster init`: converts a stopped single node's data directory into that of a new cluster's first node.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use broker::OsRandom;
use clap::{Arg, ArgMatches, Command, value_parser};
use config::{NODE_FILE, NodeFile};
use journal::{JournalError, Layout, LocalJournal, Overlay};

use crate::directory::locked_directory::LockedDirectory;
use crate::directory::root_files::warn_of_root_files;
use crate::failure::Failure;
use crate::nodes::node_file::{check_address, listen_advice, listen_for, secret, write};

/// The warning against creating a second cluster, for example from a backup that was restored on several nodes.
const NEW_CLUSTER_WARNING: &str = "this creates a new cluster, so do it on one node only. If other nodes with this data still \
    serve, start this node with an empty directory and their settings instead";

/// The hint printed for a directory without data, which needs no conversion.
const EMPTY_DIRECTORY_ADVICE: &str = "if other nodes of the cluster still serve, start this node with their settings, or see \
    `holdfast cluster join --help`; only for a new cluster, start one server with only its own address in cluster.seeds";

/// Returns the clap definition of the command.
pub fn command() -> Command {
    Command::new("init")
        .about("Turns the data directory of a stopped single node into the first node of a cluster")
        .after_help(
            "It always creates a new cluster, so run it on one node only, and start the others with empty directories. If other \
             nodes of a cluster still serve, do not run it: start this node with an empty directory.\n\n\
             No data is lost. If the command is interrupted, run it again. It writes the cluster settings, with a new secret, to \
             cluster.toml in the data directory; flags, environment variables and the configuration file take precedence. \
             Then start the node, and add other machines: see `holdfast cluster join --help`.\n\n\
             Exit codes: 0 done, or already a cluster node; 1 the directory cannot be read; 4 no such directory; 5 the \
             directory is in use by a server, or empty.",
        )
        .args(node_arguments())
        .arg(
            Arg::new("name")
                .long("name")
                .value_name("NAME")
                .help("Name of the cluster (cluster.name)"),
        )
}

/// Returns the arguments for the directory and the addresses of a cluster's first node.
pub(crate) fn node_arguments() -> [Arg; 3] {
    [
        Arg::new("directory")
            .long("data-dir")
            .value_name("DIR")
            .required(true)
            .value_parser(value_parser!(PathBuf))
            .help("The data directory"),
        Arg::new("advertise")
            .long("advertise")
            .value_name("HOST:PORT")
            .required(true)
            .help("Address where other nodes reach this one (cluster.advertise)"),
        Arg::new("listen")
            .long("listen")
            .value_name("HOST:PORT")
            .help("Address to listen on for other nodes [default: the advertised port on all addresses]"),
    ]
}

/// Runs the command.
pub fn run(matches: &ArgMatches) -> ExitCode {
    match converted(matches) {
        Ok(text) => {
            cli::say!("{text}");
            ExitCode::SUCCESS
        }
        Err(failure) => failure.report(false),
    }
}

fn converted(matches: &ArgMatches) -> Result<String, Failure> {
    let stopped = LockedDirectory::open(matches)?;
    let directory = stopped.path();

    let advertise = matches.get_one::<String>("advertise").expect("clap requires it");
    check_address("--advertise", advertise, &stopped.root)?;
    let listen = matches.get_one::<String>("listen").cloned();
    let listen = listen.unwrap_or_else(|| listen_for(advertise));
    check_address("--listen", &listen, &stopped.root)?;

    let from_journal = |error| Failure::from_journal(&directory, error);
    let empty = || Failure {
        code: Failure::CONFLICT,
        what: format!("{directory} has no data"),
        cause: "no server has used this directory yet".to_owned(),
        place: directory.clone(),
        hint: EMPTY_DIRECTORY_ADVICE.to_owned(),
    };

    match Layout::detect(&*stopped.disk).map_err(from_journal)? {
        Some(Layout::Local) => {}
        Some(Layout::Replicated) => {
            return Ok(format!(
                "{directory} already belongs to a cluster node; nothing was changed\n  if its cluster has lost its majority or its \
                 addresses, see `holdfast cluster recover --help`"
            ));
        }
        None => return Err(empty()),
    }

    rehearse(&stopped, advertise).map_err(from_journal)?;
    if cli::is_dry_run() {
        return Ok(format!(
            "would turn {directory} into the first node of a cluster, with the address {advertise}\n  note: {NEW_CLUSTER_WARNING}"
        ));
    }

    // Write the settings before the conversion, so that a converted directory can always be started as a cluster node.
    let name = matches.get_one::<String>("name");
    let file = NodeFile {
        name: name.map_or("", String::as_str),
        listen: &listen,
        advertise,
        seeds: std::slice::from_ref(advertise),
        secret: &secret(&OsRandom),
    };
    write(&stopped.root, &file)?;

    let mut first = None;
    let index = broker::convert(stopped.disk, stopped.lock, |index| {
        let node = cluster::first_node(index, advertise, &OsRandom)?;
        first = Some((node.node, node.cluster));
        Some((node.snapshot, node.mark))
    });
    let (Some(index), Some((node, id))) = (index.map_err(from_journal)?, first) else {
        return Err(empty());
    };
    warn_of_root_files(&stopped.root);

    let cluster = hex::encode(id);
    let advice = listen_advice(&listen);
    Ok(format!(
        "{directory} is now node {node:016x}, the first of cluster {cluster}, with all data up to entry {index}; its cluster \
         settings and secret are in {NODE_FILE}\n  \
         note: {NEW_CLUSTER_WARNING}\n  \
         first: {advice}\n  \
         next: start it with `holdfast serve --data-dir {directory}`; to add a machine, run `holdfast cluster token URL` here, and \
         `holdfast cluster join URL --token TOKEN --data-dir DIR --advertise HOST:PORT` there"
    ))
}

/// Tries the conversion on an in-memory overlay, leaving the disk unchanged. This runs before the cluster settings are
/// written, because an unconverted directory with those settings would no longer start as a single node.
fn rehearse(stopped: &LockedDirectory, advertise: &str) -> Result<(), JournalError> {
    let overlay = Arc::new(Overlay::new(stopped.disk.clone()));
    let lock = LocalJournal::lock(overlay.as_ref())?;
    let describe =
        |index| cluster::first_node(index, advertise, &OsRandom).map(|node| (node.snapshot, node.mark));
    broker::convert(overlay, lock, describe).map(drop)
}
