"""The time from a send to a consumer that waits, at a fixed rate."""

from __future__ import annotations

from results import Results
from tables import milliseconds, table
from workloads import Shape, Workload

SENDERS = 16
WARM_SECONDS = 0.5


def latency_workload(rate: int, consumers: int) -> Workload:
    title = f"{rate:,} messages/s of 100 B from {SENDERS} connections to {consumers} waiting consumers"
    options = (("rate", rate), ("consumers", consumers), ("warm", WARM_SECONDS))
    return Workload(f"wait-{rate}", title, "wait", 100, Shape(SENDERS, 1), options=options)


def latency_table(results: Results) -> str:
    rows = [
        {
            "broker": name,
            "delivered/s": f"{medians.per_s:,.0f}",
            "p50, ms": milliseconds(medians.p50_us),
            "p99, ms": milliseconds(medians.p99_us),
            "p99.9, ms": milliseconds(medians.p999_us),
            "Holdfast's p99 / its": f"{peers['holdfast'].p99_us / medians.p99_us:.2f}" if "holdfast" in peers else "",
            "server CPU, µs a message": f"{medians.server_us:.0f}",
        }
        for peers in results.workloads.values()
        for name, medians in peers.items()
    ]
    return f"{table(rows)}\n\nA time runs from when the message was due. Where fewer are delivered than are due, it grows with the run."
