"""Counts the server's instructions in user space for each message, with Valgrind's callgrind."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from brokers import Holdfast
from home import output
from plain_jobs import create_queue, run_jobs
from tables import table
from workloads import JOB, Shape, Workload, chosen

# Enough rounds that the few requests which create, count and delete the queue do not matter.
ROUNDS = {"a-1-100": 2000, "a-1-4096": 1000, "b-100": 600, "b-4096": 200, "c-100": 300, "c-4096": 100, "quoted": 100, "fifo": 300, "e": 40}
ROUNDS[JOB.name] = 1000
NOTE = "All threads, without the kernel; one reactor, `--fsync off`. One connection, so that each request has a commit turn of its own."
# Maximum acceptable instruction count, as a multiple of the baseline's count.
RATIO_MAX = 1.01


class Count(NamedTuple):
    messages: int
    per_message: float


def count_instructions(binary: Path, baseline: Path | None, pattern: str, data: Path, profiles: Path | None) -> str:
    workloads = chosen(ROUNDS, pattern)
    if not shutil.which("valgrind"):
        sys.exit("please install valgrind")
    # More cores or a slow sync would hand the turns to the commit thread, which takes other instructions.
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:2])

    counts = counts_of(binary, workloads, data, profiles)
    rows = [
        {"workload": f"`{workload.name}`", "messages": f"{count.messages:,}", "instructions/message": f"{count.per_message:,.0f}"}
        for workload, count in zip(workloads, counts, strict=False)
    ]

    versions = output(binary, "--version")
    if baseline:
        versions += f" beside {output(baseline, '--version')} (the baseline)"
        for row, count, old in zip(rows, counts, counts_of(baseline, workloads, data, profiles and profiles / "baseline"), strict=False):
            ratio = count.per_message / old.per_message
            row.update(baseline=f"{old.per_message:,.0f}", ratio=f"{ratio:.4f}", floor=f"<= {RATIO_MAX}")
            row.update(reached="floor" if ratio <= RATIO_MAX else "no")

    return f"- {versions} under {output('valgrind', '--version')}.\n- {NOTE}\n\n{table(rows)}"


def counts_of(binary: Path, workloads: list[Workload], data: Path, profiles: Path | None) -> list[Count]:
    wrapper = ["valgrind", "--tool=callgrind", "--fair-sched=yes", f"--callgrind-out-file={data}/profile", f"--vgdb-prefix={data}/vgdb"]
    server = Holdfast("holdfast", binary, flags=("--fsync", "off"), wrapper=wrapper)
    try:
        server.start(data)
        return [count_of(server, workload, data, profiles) for workload in workloads]
    finally:
        server.stop()


def count_of(server: Holdfast, workload: Workload, data: Path, profiles: Path | None) -> Count:
    rounds = ROUNDS[workload.name]
    if workload is JOB:
        create_queue(server, JOB.name)

    play(server, workload, range(rounds, rounds + rounds // 10))
    tell(server, data, "zero")
    messages = play(server, workload, range(rounds))
    tell(server, data, "dump")

    (profile,) = data.glob("profile.*")
    total = re.search(r"^totals: (\d+)", profile.read_text(), re.MULTILINE)
    if not total:
        sys.exit("callgrind's profile has no total")

    if profiles:
        profiles.mkdir(parents=True, exist_ok=True)
        # Calls that began before the count was reset have a count of 0, and callgrind_annotate takes their cost for the caller's own.
        (profiles / f"{workload.name}.callgrind").write_text(profile.read_text().replace("\ncalls=0 ", "\ncalls=1 "))
    profile.unlink()

    count = Count(messages, int(total[1]) / messages)
    print(workload.name, f"{count.per_message:,.0f}", file=sys.stderr)
    return count


def play(server: Holdfast, workload: Workload, rounds: range) -> int:
    """Runs the rounds and returns the number of messages. The round numbers make the job ids unique."""
    if workload is JOB:
        run_jobs(server, JOB.name, rounds, JOB.size)
        return len(rounds)

    assert workload.shape
    shape = Shape(1, workload.shape.batch)
    # Even a warm-up of zero seconds runs one round.
    run = server.run(workload, shape, patience=600, secs=600, warm=0, rounds=len(rounds) - 1)
    if "error" in run:
        sys.exit(f"{workload.name} failed: {run['error']}")
    return int(run["messages"]) + shape.batch


def tell(server: Holdfast, data: Path, command: str) -> None:
    # The server's timers wake it often enough, so vgdb needs no ptrace.
    options = [f"--vgdb-prefix={data}/vgdb", f"--pid={server.processes[0].pid}", "--max-invoke-ms=0"]
    done = subprocess.run(["vgdb", *options, command], capture_output=True, text=True, timeout=120)
    if done.returncode:
        sys.exit(f"vgdb {command} failed: {done.stderr}")
