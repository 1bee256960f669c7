"""Figures as Markdown."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from results import Medians, Results
from workloads import WORKLOADS


def table(rows: Sequence[Mapping[str, str]]) -> str:
    """Each row maps headings to cells. Columns without any cell are left out, and those of numbers are aligned to the right."""
    headings = [heading for heading in (rows[0] if rows else ()) if any(row[heading] for row in rows)]
    rules = ["--:" if all(re.fullmatch(r"[\d.,/ ]*", row[heading]) for row in rows) else "---" for heading in headings]
    head, *body = (f"| {' | '.join(cells)} |" for cells in (headings, *([row[heading] for heading in headings] for row in rows)))
    return "\n".join([head, f"|{'|'.join(rules)}|", *body]) if headings else ""


def milliseconds(micros: float) -> str:
    return f"{micros / 1e3:,.2f}"


def header(results: Results) -> str:
    facts = results.header
    effort = "Medians of {runs} alternating runs of {secs:g} s" if facts["runs"] > 1 else "One run of {secs:g} s"
    brief = "; fewer runs for a peer that is far behind the fastest" if facts.get("is_brief") else ""
    lines = [f"Machine: {facts['machine']}.", f"{effort.format(**facts)}{brief}.", *facts.get("notes", ())]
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
    single = [summary_row(results, name) for name, best in results.workloads.items() if {"holdfast", "baseline"} & set(best)]
    cluster = [cluster_row(results, name) for name, best in results.workloads.items() if {"holdfast-3", "baseline-3"} & set(best)]
    parts = [table(single), table(cluster), details(results)]
    if results.disk:
        parts.append("The disk alone: {} MB/s into a new file, {} MB/s over an old one.".format(*results.disk))
    return "\n\n".join(filter(None, parts))


def summary_row(results: Results, workload: str) -> dict[str, str]:
    best, (fastest, second, *_) = results.workloads[workload], [*results.rivals(workload, nodes=1), "", ""]
    return {
        "workload": title(workload),
        "messages/s": rate(best, "holdfast"),
        "p99, ms": p99(best, "holdfast"),
        "fastest other broker": fastest,
        "Holdfast / it": ratio(best, "holdfast", fastest),
        "Holdfast / the next": ratio(best, "holdfast", second),
        "Holdfast / Valkey": ratio(best, "holdfast", "valkey"),
        "Holdfast / ElasticMQ in memory": ratio(best, "holdfast", "elasticmq"),
        "Holdfast / baseline": ratio(best, "holdfast", "baseline"),
        "baseline, messages/s": rate(best, "baseline"),
        "baseline p99, ms": p99(best, "baseline"),
        "baseline / fastest": ratio(best, "baseline", fastest),
        "baseline / Valkey": ratio(best, "baseline", "valkey"),
    }


def cluster_row(results: Results, workload: str) -> dict[str, str]:
    best, (fastest, *_) = results.workloads[workload], [*results.rivals(workload, nodes=3), ""]
    return {
        "workload": title(workload),
        "three nodes, messages/s": rate(best, "holdfast-3"),
        "p99, ms": p99(best, "holdfast-3"),
        "best three-node peer": fastest,
        "holdfast-3 / it": ratio(best, "holdfast-3", fastest),
        "CPU a message, three nodes / one": ratio(best, "holdfast-3", "holdfast", "server_us"),
        "p99, three nodes / one": ratio(best, "holdfast-3", "holdfast", "p99_us"),
        "holdfast-3 / baseline-3": ratio(best, "holdfast-3", "baseline-3"),
        "baseline-3 / best peer": ratio(best, "baseline-3", fastest),
        "baseline CPU, three / one": ratio(best, "baseline-3", "baseline", "server_us"),
        "baseline p99, three / one": ratio(best, "baseline-3", "baseline", "p99_us"),
    }


def title(workload: str) -> str:
    return f"{WORKLOADS[workload].title} (`{workload}`)"


def rate(best: Mapping[str, Medians], name: str) -> str:
    return f"{best[name].per_s:,.0f}" if name in best else ""


def p99(best: Mapping[str, Medians], name: str) -> str:
    return milliseconds(best[name].p99_us) if name in best else ""


def ratio(best: Mapping[str, Medians], one: str, other: str, field: str = "per_s") -> str:
    return f"{getattr(best[one], field) / getattr(best[other], field):.2f}" if one in best and other in best else ""


def details(results: Results) -> str:
    rows = [
        {
            "workload": workload,
            "peer": name,
            "connections x batch": "{} x {}".format(*medians.shape),
            "messages/s": rate(best, name),
            "Holdfast / it": ratio(best, "holdfast", name),
            "MB/s": f"{medians.per_s * WORKLOADS[workload].size / 1e6:.1f}",
            "round p50 / p99 ms": f"{milliseconds(medians.p50_us)} / {milliseconds(medians.p99_us)}",
            "server us/message": f"{medians.server_us:.1f}",
            "client us/message": f"{medians.client_us:.1f}",
            "MiB": f"{medians.rss_mib:.0f}",
            "stolen %": f"{medians.stolen:.0f}",
        }
        for workload, best in results.workloads.items()
        for name, medians in best.items()
    ]
    return table(rows)
