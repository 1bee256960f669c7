"""Cycles over a standing backlog, for long enough that compaction, checkpoints and vacuum take part."""

from __future__ import annotations

from results import Results
from tables import milliseconds, table
from workloads import WORKLOADS, Workload


def backlog_workload(messages: int, window_secs: float) -> Workload:
    cycle = WORKLOADS["c-100"]
    title = f"{cycle.title} (`{cycle.name}`), over a backlog of {messages:,} messages"
    return cycle._replace(name="backlog", title=title, options=(("backlog", messages), ("window", window_secs)))


def backlog_table(results: Results) -> str:
    """A row for each window, and three columns for each broker."""
    runs = {run["peer"]: run for run in results.runs}
    if not runs:
        return ""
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
            for row, cell in zip(rows, [*cells, f"{values[-1] / values[0]:.2f}" if values[0] else ""]):
                row[f"{name}, {unit}"] = cell
    ends = [f"- `{name}` ends with {run['depth']:,} messages and {run['rss_mib']:,} MiB of memory." for name, run in runs.items()]
    return f"{table(rows)}\n\n" + "\n".join(ends)
