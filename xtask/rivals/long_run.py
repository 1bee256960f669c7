"""Send, receive and delete cycles over a standing backlog, long enough to include compaction, checkpoints and vacuum."""

from __future__ import annotations

import contextlib
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from machine import settle, watched
from peer import Peer, Run
from ratio import Ratio
from results import Results
from tables import Row, milliseconds, table, workload_table
from workloads import WORKLOADS, Shape, Workload

# Name suffix of a broker's second server, whose queue is empty.
EMPTY = "-empty"
# A program that holds the given MiB of memory until its input is closed.
BALLAST = "import sys; held = b'x' * (int(sys.argv[1]) << 20); print(flush=True); sys.stdin.read()"


@contextlib.contextmanager
def limited_memory(left_mib: int | None) -> Iterator[None]:
    """Runs a process that holds all available memory except `left_mib`, which the servers and the page cache then share."""
    if left_mib is None:
        yield
        return

    available_mib = int(re.findall(r"MemAvailable:\s*(\d+)", Path("/proc/meminfo").read_text())[0]) >> 10
    command = [sys.executable, "-c", BALLAST, str(max(0, available_mib - left_mib))]

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as ballast:
        if not (ballast.stdout and ballast.stdout.readline()):
            sys.exit("--memory-mib: the ballast process could not allocate its memory")
        yield
        if ballast.poll() is not None:
            sys.exit("--memory-mib: the ballast process ended early, so the results are invalid")


class StandingQueues:
    """One queue at each server, which is filled before its first window and kept from one window to the next."""

    def __init__(self) -> None:
        self.depths: dict[Peer, int] = {}

    def window(self, peer: Peer, workload: Workload, shape: Shape, tries: int, secs: float) -> Run:
        """Measures one window. A window is never retried, because a retry could hide the server's background work."""

        def run(secs: float, **options: float | str) -> Run:
            done = watched(peer, workload._replace(options=(("queue", "standing"), ("keep", 1), *options.items())), shape, secs)
            settle(peer)
            return done

        if peer not in self.depths:
            filled = run(0, backlog=0 if peer.name.endswith(EMPTY) else dict(workload.options)["backlog"])
            if "error" in filled:
                return filled
            self.depths[peer] = filled["depth"]
        return run(secs, held=self.depths[peer])


def backlog_workload(messages: int, body_bytes: int, window_secs: float) -> Workload:
    cycle = WORKLOADS[f"c-{body_bytes}"]
    title = f"{cycle.title} (`{cycle.name}`), over a backlog of {messages:,} messages"
    return cycle._replace(name="backlog", title=title, options=(("backlog", messages), ("window", window_secs)))


def backlog_rows(results: Results, workload: str) -> list[Row]:
    best = results.workloads[workload]
    pairs = [*((name, name + EMPTY) for name in best), ("holdfast", "baseline")]
    return [
        {
            "ratio": f"{one} / {other}",
            "messages/s": Ratio(one, (other,)),
            "p99.9": Ratio(one, (other,), "p999_us"),
            "medians, messages/s": f"{best[one].per_s:,.0f} / {best[other].per_s:,.0f}",
            "medians of p99.9, ms": f"{milliseconds(best[one].p999_us)} / {milliseconds(best[other].p999_us)}",
        }
        for one, other in pairs
        if one in best and other in best
    ]


def backlog_table(results: Results) -> str:
    if not results.runs:
        return ""
    windows = unbroken_table(results) if "windows" in results.runs[0] else alternating_table(results)
    last = {run["peer"]: run for run in results.runs}
    ends = [f"- `{name}` ends with {run['depth']:,} messages and {run['rss_mib']:,} MiB of memory." for name, run in last.items()]

    return "\n\n".join(filter(None, [workload_table(results, backlog_rows), windows, "\n".join(ends)]))


def alternating_table(results: Results) -> str:
    """Returns a table with a row for each window, in the order in which the windows ran."""
    rows = [
        {
            "window": str(run["number"] + 1),
            "server": run["peer"],
            "messages/s": f"{run['per_s']:,}",
            "p99, ms": milliseconds(run["p99_us"]),
            "p99.9, ms": milliseconds(run["p999_us"]),
            "stolen %": str(run["stolen"]),
        }
        for run in results.runs
    ]
    return table(rows)


def unbroken_table(results: Results) -> str:
    """Returns a table with a row for each window, and three columns for each broker."""
    runs = {run["peer"]: run for run in results.runs}
    first, *_ = next(iter(runs.values()))["windows"]
    count = len(next(iter(runs.values()))["windows"])
    is_minute = round(results.header["secs"] / count) == 60
    heading = "minute" if is_minute else f"window of {first['secs']:g} s"

    rows = [{heading: str(number)} for number in range(1, count + 1)]
    rows += [{heading: "all"}, {heading: f"{'minute' if is_minute else 'window'} {count} / the first"}]

    for name, run in runs.items():
        for field, unit in {"per_s": "messages/s", "p99_us": "p99, ms", "p999_us": "p99.9, ms"}.items():
            values = [window[field] for window in run["windows"]]
            cells = [f"{value:,}" if field == "per_s" else milliseconds(value) for value in (*values, run[field])]
            for row, cell in zip(rows, [*cells, f"{values[-1] / values[0]:.2f}" if values[0] else ""], strict=False):
                row[f"{name}, {unit}"] = cell
    return table(rows)
