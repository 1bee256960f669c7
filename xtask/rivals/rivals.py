#!/usr/bin/env python3
"""Measures Holdfast beside other brokers, with one load generator for all. See README.md."""

from __future__ import annotations

import argparse
import math
import shutil
import signal
import sys
from pathlib import Path

from brokers import brokers
from certificate import NOTE as TLS_NOTE
from certificate import generate_certificate
from chart import chart
from comparison import Comparison, compare
from effort import WITHIN_PERCENT, Effort
from home import HOME, PACKAGED, compiled
from install import from_debian, install
from instructions import count_instructions
from interval import PAIRS_MIN
from latency import latency_rows, latency_table, latency_workload
from long_run import EMPTY, StandingQueues, backlog_rows, backlog_table, backlog_workload, limited_memory
from machine import data_folder
from peer import Peer
from reactors import compare_reactors
from results import Results
from slow_sync import launcher, probe
from tables import header, rate_tables
from workloads import SIZES, WORKLOADS, chosen

SINGLE_NODES = "holdfast,baseline,valkey,rabbitmq,postgres,beanstalkd,nats"
# The subcommands that compare peers, with their default peers. An empty string means all peers.
PEERS = {"run": "", "tls": SINGLE_NODES, "slow-sync": SINGLE_NODES, "latency": SINGLE_NODES, "backlog": "holdfast"}
OWN_TABLES = {"latency": latency_table, "backlog": backlog_table}


def executable(text: str) -> Path:
    if not (found := shutil.which(text)):
        raise argparse.ArgumentTypeError(f"{text} is no program")
    return Path(found).resolve()


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def seconds(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError("must be above 0")
    return float(text)


def add_server(verb: argparse.ArgumentParser) -> None:
    verb.add_argument("--holdfast", type=executable, default=str(PACKAGED), help="default: the static binary of `cargo xtask package`")
    verb.add_argument("--data", type=Path, default=HOME, help="a folder on the disk to measure; default: that of the peers")


def add_choice(verb: argparse.ArgumentParser, default: str = "") -> None:
    names = ", ".join(WORKLOADS)
    verb.add_argument("--only", default=default, help=f"a pattern for the beginning of {names}; default: {default or 'all'}")


def add_limit(verb: argparse.ArgumentParser, default: str) -> None:
    verb.add_argument("--limit-secs", type=seconds, help=f"adds runs for up to this time in each workload; default: {default}")
    verb.add_argument("--within", type=positive, default=WITHIN_PERCENT, metavar="PERCENT", help="until every interval is this narrow")


def add_effort(verb: argparse.ArgumentParser, secs: float = 2, limit_secs: float = 300) -> None:
    verb.add_argument("--runs", type=positive, help=f"exactly so many, or with --limit-secs at least; intervals need {PAIRS_MIN}")
    add_limit(verb, f"{limit_secs:g}, or none with --runs")
    verb.set_defaults(usual_limit_secs=limit_secs)
    verb.add_argument("--secs", type=seconds, default=secs)
    verb.add_argument("--tries", type=positive, default=3, help="for a run during which the host takes CPU time away")


def add_output(verb: argparse.ArgumentParser, raw: str) -> None:
    verb.add_argument("--raw", type=Path, default=HOME / raw, help="every run as a line of JSON; a comparison is appended")
    verb.add_argument("--without", help="a pattern for the beginning of peers that tables and chart leave out, such as baseline")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_subparsers(dest="verb", required=True).add_parser
    installing = add("install", help="installs the peers that are missing, and compiles the load generator")
    installing.add_argument("--debian-only", action="store_true", help="only unpacks NATS and beanstalkd")
    verbs = {
        "run": add("run", help="compares Holdfast with the peers"),
        "tls": add("tls", help="the same over TLS"),
        "slow-sync": add("slow-sync", help="the same with syncs that take longer"),
        "latency": add("latency", help="measures the time from a send to a waiting consumer"),
        "backlog": add("backlog", help="runs cycles over a standing backlog for minutes"),
    }

    for name, verb in verbs.items():
        add_server(verb)
        add_output(verb, "runs.jsonl" if name == "run" else f"{name}.jsonl")
        verb.add_argument("--baseline", type=executable, help="a second Holdfast binary, which takes part as baseline and baseline-3")
        verb.add_argument("--peers", help=f"names with commas between them; default: {PEERS[name] or 'all'}")

    again = add("report", help="shows the last comparison in a file again")
    add_output(again, "runs.jsonl")

    for name, workloads in {"run": "", "tls": "a-(16|64)-100|c-", "slow-sync": "a-.*-100|c-100"}.items():
        add_choice(verbs[name], workloads)
        add_effort(verbs[name])
        verbs[name].add_argument("--brief", action="store_true", help="two runs for a peer that is far behind the fastest")
    for verb in (verbs["run"], verbs["tls"], verbs["slow-sync"], again):
        verb.add_argument("--chart", type=Path, help="writes the chart to this SVG file")
    verbs["slow-sync"].add_argument("--delay-us", type=positive, default=1000, help="what is added to each sync")

    add_effort(verbs["latency"], secs=10, limit_secs=600)
    verbs["latency"].add_argument("--rate", type=positive, default=1000, help="messages a second")
    verbs["latency"].add_argument("--consumers", type=positive, default=16, help="each takes one message at a time")

    verbs["backlog"].add_argument("--messages", type=positive, default=1_000_000, help="the backlog")
    verbs["backlog"].add_argument("--bytes", type=int, choices=SIZES, default=100, help="the length of each body")
    verbs["backlog"].add_argument("--windows", type=positive, default=10, help=f"for each server; intervals need {PAIRS_MIN}")
    verbs["backlog"].add_argument("--window-secs", type=seconds, default=60)
    verbs["backlog"].add_argument("--alone", action="store_true", help="one run without a pause, and no server with an empty queue")
    verbs["backlog"].add_argument("--memory-mib", type=positive, help="the memory that is left for the servers and the page cache")
    add_limit(verbs["backlog"], "none")

    reactors = add("reactors", help="compares --reactors 2 with the default")
    counting = add("instructions", help="counts instructions under Valgrind")
    add_effort(reactors)
    for verb in (reactors, counting):
        add_server(verb)
        add_choice(verb)
    counting.add_argument("--baseline", type=executable, help="an earlier binary to compare with")
    counting.add_argument("--profiles", type=Path, help="keeps the profile of each workload in this folder, for callgrind_annotate")

    parser.set_defaults(chart=None, brief=False, memory_mib=None)
    options = parser.parse_args()
    if options.verb == "backlog" and options.alone and options.limit_secs:
        parser.error("--alone has no intervals, so it takes no --limit-secs")
    return options


def chosen_peers(options: argparse.Namespace) -> list[Peer]:
    peers = brokers(options.holdfast, options.baseline)
    known = [peer.name for peer in peers]
    if options.peers and (unknown := set(options.peers.split(",")) - set(known)):
        sys.exit(f"no peer is called {', '.join(sorted(unknown))}: they are {', '.join(known)}")
    names = options.peers or PEERS[options.verb] or ",".join(known)
    return [peer for peer in peers if peer.name in names.split(",")]


def planned_effort(options: argparse.Namespace) -> Effort:
    limit_secs = options.limit_secs or (0 if options.runs else options.usual_limit_secs)
    return Effort.planned(options.runs or PAIRS_MIN, options.secs, options.tries, options.brief, limit_secs, options.within)


def backlog_comparison(options: argparse.Namespace, peers: list[Peer]) -> Comparison:
    workload = backlog_workload(options.messages, options.bytes, options.window_secs)
    notes = [f"Workload: {workload.title}."]
    if options.memory_mib:
        notes.append(f"The servers and the page cache share {options.memory_mib:,} MiB of memory.")
    if options.alone:
        return Comparison("backlog", peers, [workload], Effort(runs=1, secs=options.windows * options.window_secs, tries=1), notes)

    servers = []
    for peer, twin in zip(peers, chosen_peers(options), strict=False):
        twin.name += EMPTY
        servers += [peer, twin]

    effort = Effort.planned(options.windows, options.window_secs, 1, False, options.limit_secs or 0, options.within)
    return Comparison("backlog", servers, [workload], effort, notes, backlog_rows, StandingQueues().window)


def comparison(options: argparse.Namespace, data: Path) -> Comparison:
    verb, peers = options.verb, chosen_peers(options)
    if verb == "backlog":
        return backlog_comparison(options, peers)

    effort = planned_effort(options)
    if verb == "latency":
        workload = latency_workload(options.rate, options.consumers)
        return Comparison(verb, peers, [workload], effort, [f"Workload: {workload.title}."], latency_rows)

    workloads, notes = chosen(WORKLOADS, options.only), []
    if verb == "tls":
        certificate = generate_certificate(data)
        notes.append(TLS_NOTE)
        for peer in peers:
            peer.certificate = certificate
    elif verb == "slow-sync":
        notes.append(probe(options.delay_us, data))
        for peer in peers:
            peer.launcher = launcher(options.delay_us)

    return Comparison(verb, peers, workloads, effort, notes)


def show(options: argparse.Namespace) -> None:
    """Prints the report of the last comparison. Exits with an error if Holdfast failed; a peer's failure is only reported."""
    if not options.raw.is_file():
        sys.exit(f"{options.raw} is not there")

    results = Results.last_in(options.raw, options.without)
    verb = results.header.get("verb", "run")
    print(f"{header(results)}\n\n{OWN_TABLES.get(verb, rate_tables)(results)}")

    if options.chart:
        if verb in OWN_TABLES:
            sys.exit(f"{verb} has no chart")
        options.chart.write_text(chart(results))
    if failed := [f"{name} in {workload}" for workload, name in results.failures if name.startswith("holdfast")]:
        sys.exit("failed: " + ", ".join(failed))


def main() -> None:
    options = parse()
    # Exit normally on SIGTERM, so that the brokers are stopped and their data is removed.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    if options.verb == "install" and options.debian_only:
        from_debian()
    elif options.verb == "install":
        install()
        compiled("load")
        compiled("launcher")
    elif options.verb in PEERS:
        options.raw.parent.mkdir(parents=True, exist_ok=True)
        with data_folder(options.data) as data, limited_memory(options.memory_mib):
            compare(comparison(options, data), data, options.raw)
        show(options)
    elif options.verb == "report":
        show(options)
    else:
        with data_folder(options.data) as data:
            if options.verb == "reactors":
                print(compare_reactors(options.holdfast, options.only, planned_effort(options), data))
            else:
                print(count_instructions(options.holdfast, options.baseline, options.only, data, options.profiles))


if __name__ == "__main__":
    main()
