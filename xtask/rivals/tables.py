"""Markdown tables of the results."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence

from ratio import Ratio
from results import Medians, Results
from workloads import WORKLOADS

Row = Mapping[str, str | Ratio]
# Builds the rows of a workload. A comparison continues until the intervals of the rows' ratios are narrow enough.
Rows = Callable[[Results, str], Sequence[Row]]


def table(rows: Sequence[Mapping[str, str]]) -> str:
    """Formats rows that map headings to cells. Empty columns are omitted, and numeric columns are aligned to the right."""
    headings = [heading for heading in (rows[0] if rows else ()) if any(row[heading] for row in rows)]
    rules = ["--:" if all(re.fullmatch(r"[\d.,/ ]*(\(.* to .*)?", row[heading]) for row in rows) else "---" for heading in headings]
    head, *body = (f"| {' | '.join(cells)} |" for cells in (headings, *([row[heading] for heading in headings] for row in rows)))
    return "\n".join([head, f"|{'|'.join(rules)}|", *body]) if headings else ""


def workload_table(results: Results, rows: Rows) -> str:
    def text(cell: str | Ratio, workload: str) -> str:
        return cell.cell(results.samples[workload], results.effort) if isinstance(cell, Ratio) else cell

    made = [(row, workload) for workload in results.workloads for row in rows(results, workload)]
    return table([{heading: text(cell, workload) for heading, cell in row.items()} for row, workload in made])


def milliseconds(micros: float) -> str:
    return f"{micros / 1e3:,.2f}"


def header(results: Results) -> str:
    facts = results.header
    lines = [f"Machine: {facts['machine']}.", results.effort.describe(), *facts.get("notes", ())]
    for name, peer in results.peers.items():
        lines.append(f"`{name}`: {peer['version']}, {'' if peer['is_durable'] else 'NOT '}durable, {peer['start_mib']} MiB at the start.")
    lines += [f"`{name}` is left out: {why}." for name, why in results.left_out.items()]
    lines += [f"`{name}` FAILED in {workload}: {' '.join(error.split())}" for (workload, name), error in results.failures.items()]

    if results.time:
        measured, repeated = sum(run["secs"] for run in results.runs), sum(run.get("tries", 1) - 1 for run in results.runs)
        lines.append(
            f"It took {results.time['took_secs'] / 60:.1f} minutes: {results.time['start_secs'] / 60:.1f} to start the peers, and "
            f"{measured / 60:.1f} in the runs that count. Runs repeated for stolen CPU time: {repeated}."
        )

    return "\n".join(f"- {line}" for line in lines)


def rate_tables(results: Results) -> str:
    parts = [workload_table(results, rows) for rows in (summary_rows, cluster_rows, redis_rows, detail_rows)]
    if results.disk:
        parts.append("The disk alone: {} MB/s into a new file, {} MB/s over an old one.".format(*results.disk))
    return "\n\n".join(filter(None, parts))


def rate_rows(results: Results, workload: str) -> list[Row]:
    return [row for rows in (summary_rows, cluster_rows, redis_rows, detail_rows) for row in rows(results, workload)]


def summary_rows(results: Results, workload: str) -> list[Row]:
    best, fastest = results.workloads[workload], Ratio("holdfast", results.rivals(nodes=1))
    row: Row = {
        "workload": title(workload),
        "messages/s": rate(best, "holdfast"),
        "p99, ms": p99(best, "holdfast"),
        "fastest other broker": fastest.divisor(results.samples[workload], results.effort),
        "Holdfast / it": fastest,
        "Holdfast / the next": fastest._replace(rank=1),
        "Holdfast / Valkey": Ratio("holdfast", ("valkey",)),
        "Holdfast / ElasticMQ in memory": Ratio("holdfast", ("elasticmq",)),
        "Holdfast / baseline": Ratio("holdfast", ("baseline",)),
        "baseline, messages/s": rate(best, "baseline"),
        "baseline p99, ms": p99(best, "baseline"),
        "baseline / fastest": fastest._replace(one="baseline"),
        "baseline / Valkey": Ratio("baseline", ("valkey",)),
    }
    return [row] if {"holdfast", "baseline"} & set(best) else []


def cluster_rows(results: Results, workload: str) -> list[Row]:
    best, fastest = results.workloads[workload], Ratio("holdfast-3", results.rivals(nodes=3))
    row: Row = {
        "workload": title(workload),
        "three nodes, messages/s": rate(best, "holdfast-3"),
        "p99, ms": p99(best, "holdfast-3"),
        "best three-node peer": fastest.divisor(results.samples[workload], results.effort),
        "holdfast-3 / it": fastest,
        "CPU a message, three nodes / one": Ratio("holdfast-3", ("holdfast",), "server_us"),
        "p99, three nodes / one": Ratio("holdfast-3", ("holdfast",), "p99_us"),
        "holdfast-3 / baseline-3": Ratio("holdfast-3", ("baseline-3",)),
        "baseline-3 / best peer": fastest._replace(one="baseline-3"),
        "baseline CPU, three / one": Ratio("baseline-3", ("baseline",), "server_us"),
        "baseline p99, three / one": Ratio("baseline-3", ("baseline",), "p99_us"),
    }
    return [row] if {"holdfast-3", "baseline-3"} & set(best) else []


def redis_rows(results: Results, workload: str) -> list[Row]:
    best = results.workloads[workload]
    row: Row = {
        "workload": title(workload),
        "over Valkey, messages/s": rate(best, "holdfast-redis"),
        "p99, ms": p99(best, "holdfast-redis"),
        "it / Holdfast on its own disk": Ratio("holdfast-redis", ("holdfast",)),
        "it / Valkey's own stream": Ratio("holdfast-redis", ("valkey",)),
    }
    return [row] if "holdfast-redis" in best else []


def title(workload: str) -> str:
    return f"{WORKLOADS[workload].title} (`{workload}`)"


def rate(best: Mapping[str, Medians], name: str) -> str:
    return f"{best[name].per_s:,.0f}" if name in best else ""


def p99(best: Mapping[str, Medians], name: str) -> str:
    return milliseconds(best[name].p99_us) if name in best else ""


def detail_rows(results: Results, workload: str) -> list[Row]:
    best = results.workloads[workload]
    return [
        {
            "workload": workload,
            "peer": name,
            "connections x batch": "{} x {}".format(*medians.shape),
            "runs": str(len(results.samples[workload][name])),
            "messages/s": rate(best, name),
            "Holdfast / it": "" if name == "holdfast" else Ratio("holdfast", (name,)),
            "MB/s": f"{medians.per_s * WORKLOADS[workload].size / 1e6:.1f}",
            "round p50 / p99 ms": f"{milliseconds(medians.p50_us)} / {milliseconds(medians.p99_us)}",
            "server us/message": f"{medians.server_us:.1f}",
            "client us/message": f"{medians.client_us:.1f}",
            "MiB": f"{medians.rss_mib:.0f}",
            "stolen %": f"{medians.stolen:.0f}",
        }
        for name, medians in best.items()
    ]
