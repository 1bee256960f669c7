"""Runs the workloads against the peers, which take turns, and records every run as a line of JSON."""

from __future__ import annotations

import contextlib
import json
import re
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from brokers import Holdfast
from machine import describe, disk_rates, undisturbed
from peer import Peer
from workloads import BATCHES, WORKLOADS, Shape, Workload

# After so many runs each, a turn ends if its best rate is below the given share of another's worst.
DECISIVE_RUNS = 2
OWN_SHAPE_SHARE, OTHER_PEER_SHARE = 0.8, 0.67


class Effort(NamedTuple):
    runs: int
    secs: float
    tries: int
    # Whether a peer that is far behind gets fewer runs.
    is_brief: bool = False


class Comparison(NamedTuple):
    verb: str
    peers: Sequence[Peer]
    workloads: Sequence[Workload]
    effort: Effort
    # Sentences for the head of the report.
    notes: Sequence[str] = ()


Turn = tuple[Peer, Shape]


def compare(comparison: Comparison, data: Path, raw: Path) -> None:
    """Adds to `raw` a line about the machine, one for each peer, one for each run, one about the disk, and one about the time."""
    with raw.open("a") as file, contextlib.ExitStack() as stops:

        def record(**line: Any) -> None:
            print(json.dumps(line), file=file, flush=True)

        began = time.monotonic()
        record(machine=describe(data), verb=comparison.verb, notes=comparison.notes, **comparison.effort._asdict())
        peers = []
        for peer in comparison.peers:
            if obstacle := peer.obstacle(data):
                print(f"{peer.name}: {obstacle}", file=sys.stderr)
                record(peer=peer.name, left_out=obstacle)
            elif any(re.match(peer.only, workload.name) for workload in comparison.workloads):
                stops.callback(peer.stop)
                facts = {"is_durable": peer.is_durable, "nodes": peer.nodes, "is_ours": isinstance(peer, Holdfast)}
                record(peer=peer.name, version=peer.version(), start_mib=peer.start(data), **facts)
                peers.append(peer)
                if peer.warm_seconds:
                    peer.run(WORKLOADS["c-100"], BATCHES, secs=peer.warm_seconds)
        start_secs = time.monotonic() - began
        for workload in comparison.workloads:
            take_turns(peers, workload, comparison.effort, record)
        if WORKLOADS["e"] in comparison.workloads:
            record(disk_mb_per_s=disk_rates(data / "disk"))
        record(took_secs=round(time.monotonic() - began), start_secs=round(start_secs))


def take_turns(peers: Sequence[Peer], workload: Workload, effort: Effort, record: Callable[..., None]) -> None:
    rates: dict[Turn, list[float]] = {
        (peer, shape): []
        for peer in peers
        if re.match(peer.only, workload.name)
        for shape in ([workload.shape] if workload.shape else peer.best_shapes)
    }
    for number in range(effort.runs):
        if number == DECISIVE_RUNS:
            rates = {turn: own for turn, own in rates.items() if not is_outrun(turn, rates, effort.is_brief)}
        for peer, shape in list(rates):
            if (peer, shape) not in rates:
                continue
            run = undisturbed(peer, workload, shape, effort.tries, effort.secs)
            print(workload.name, peer.name, run.get("error") or f"{run['per_s']:,} per s", file=sys.stderr)
            record(workload=workload.name, peer=peer.name, shape=shape, **run)
            if "error" in run:
                # One failure leaves a peer without a figure in the workload, so further runs would be wasted.
                rates = {turn: own for turn, own in rates.items() if turn[0] is not peer}
            else:
                rates[peer, shape].append(run["per_s"])


def is_outrun(turn: Turn, rates: dict[Turn, list[float]], is_brief: bool) -> bool:
    """Whether the turn is behind another shape of its peer or, in a brief comparison, far behind other peers.

    The summaries show each peer's best shape, the two fastest single nodes and the fastest cluster. Such a turn is none of them.
    """
    peer, best = turn[0], max(rates[turn])
    if any(other is peer and best < OWN_SHAPE_SHARE * min(its) for (other, _), its in rates.items()):
        return True
    far_ahead = {
        other
        for (other, _), its in rates.items()
        if is_rival(other) and other.nodes == peer.nodes and best < OTHER_PEER_SHARE * min(its)
    }
    return is_brief and is_rival(peer) and len(far_ahead - {peer}) >= (2 if peer.nodes == 1 else 1)


def is_rival(peer: Peer) -> bool:
    return peer.is_durable and not isinstance(peer, Holdfast)
