#!/usr/bin/env python3
"""Measures Holdfast beside other brokers, with one load generator for all. See README.md."""

from __future__ import annotations

import argparse
import shutil
import signal
import sys
from pathlib import Path

from brokers import brokers
from chart import chart
from comparison import Effort, compare
from home import HOME
from install import install
from instructions import count_instructions
from machine import data_folder
from reactors import compare_reactors
from results import Results
from tables import report
from workloads import WORKLOADS, chosen


def executable(text: str) -> Path:
    if not (found := shutil.which(text)):
        raise argparse.ArgumentTypeError(f"{text} is no program")
    return Path(found).resolve()


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def parse() -> argparse.Namespace:
    server, timed, shown = (argparse.ArgumentParser(add_help=False) for _ in range(3))
    server.add_argument("--holdfast", type=executable, required=True, help="the binary")
    server.add_argument("--only", default="", help="a pattern for the beginning of " + ", ".join(WORKLOADS))
    server.add_argument("--data", type=Path, default=HOME, help="a folder on the disk to measure; default: that of the peers")
    timed.add_argument("--runs", type=positive, default=5)
    timed.add_argument("--secs", type=float, default=2)
    timed.add_argument("--tries", type=positive, default=3, help="for a run during which the host takes CPU time away")
    shown.add_argument("--raw", type=Path, default=HOME / "runs.jsonl", help="every run as a line of JSON; a comparison is appended")
    shown.add_argument("--chart", type=Path, help="writes the chart to this SVG file")
    shown.add_argument("--without", help="a pattern for the beginning of peers that tables and chart leave out, such as baseline")

    parser = argparse.ArgumentParser(description=__doc__)
    verbs = parser.add_subparsers(dest="verb", required=True)
    verbs.add_parser("install", help="installs the peers that are missing")
    run = verbs.add_parser("run", parents=[server, timed, shown], help="compares Holdfast with the peers")
    run.add_argument("--baseline", type=executable, help="a second Holdfast binary, which takes part as baseline and baseline-3")
    run.add_argument("--peers", help="names with commas between them; default: all")
    verbs.add_parser("report", parents=[shown], help="shows the last comparison in a file again")
    verbs.add_parser("reactors", parents=[server, timed], help="compares --reactors 2 with the default")
    counting = verbs.add_parser("instructions", parents=[server], help="counts instructions under Valgrind")
    counting.add_argument("--baseline", type=executable, help="an earlier binary to compare with")
    counting.add_argument("--profiles", type=Path, help="keeps the profile of each workload in this folder, for callgrind_annotate")
    return parser.parse_args()


def run(options: argparse.Namespace) -> None:
    peers = brokers(options.holdfast, options.baseline)
    known = [peer.name for peer in peers]
    names = options.peers.split(",") if options.peers else known
    if unknown := set(names) - set(known):
        sys.exit(f"no peer is called {', '.join(sorted(unknown))}: they are {', '.join(known)}")
    workloads, effort = chosen(WORKLOADS, options.only), Effort(options.runs, options.secs, options.tries)
    options.raw.parent.mkdir(parents=True, exist_ok=True)
    with data_folder(options.data) as data:
        compare([peer for peer in peers if peer.name in names], workloads, effort, data, options.raw)
    show(options)


def show(options: argparse.Namespace) -> None:
    """Fails if Holdfast failed; a failure of a peer is a line of the report."""
    if not options.raw.is_file():
        sys.exit(f"{options.raw} is not there")
    results = Results(options.raw, options.without)
    print(report(results))
    if options.chart:
        options.chart.write_text(chart(results))
    if failed := [f"{name} in {workload}" for workload, name in results.failures if name.startswith("holdfast")]:
        sys.exit("failed: " + ", ".join(failed))


def main() -> None:
    options = parse()
    # So that the brokers are stopped and their data removed.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    if options.verb == "install":
        install()
    elif options.verb == "run":
        run(options)
    elif options.verb == "report":
        show(options)
    else:
        with data_folder(options.data) as data:
            if options.verb == "reactors":
                print(compare_reactors(options.holdfast, options.only, Effort(options.runs, options.secs, options.tries), data))
            else:
                print(count_instructions(options.holdfast, options.baseline, options.only, data, options.profiles))


if __name__ == "__main__":
    main()
