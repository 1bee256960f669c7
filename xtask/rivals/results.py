"""What the lines of a comparison come to: for each workload and peer, the medians of its best shape."""

from __future__ import annotations

import json
import math
import re
import statistics
import sys
from pathlib import Path
from typing import Any, NamedTuple

from workloads import Shape


class Medians(NamedTuple):
    shape: Shape
    per_s: float
    p50_us: float
    p99_us: float
    p999_us: float
    server_us: float
    client_us: float
    rss_mib: float
    stolen: float


class Results:
    """The last comparison in a file, without the peers whose names begin with the pattern `without`."""

    def __init__(self, raw: Path, without: str | None) -> None:
        lines = [json.loads(line) for line in raw.read_text().splitlines()]
        starts = [at for at, line in enumerate(lines) if "machine" in line]
        if not starts:
            sys.exit(f"{raw} holds no comparison")
        self.header, *lines = lines[starts[-1] :]
        if without:
            lines = [line for line in lines if not re.match(without, line.get("peer", ""))]
        self.peers = {line["peer"]: line for line in lines if "version" in line}
        self.left_out = {line["peer"]: line["left_out"] for line in lines if "left_out" in line}
        self.disk = next((line["disk_mb_per_s"] for line in lines if "disk_mb_per_s" in line), None)
        # A peer that failed once in a workload has no figure in it.
        self.failures = {(line["workload"], line["peer"]): line["error"] for line in lines if "error" in line}
        self.workloads: dict[str, dict[str, Medians]] = {line["workload"]: {} for line in lines if "workload" in line}
        self.time = next((line for line in lines if "took_secs" in line), None)
        self.runs = [line for line in lines if "workload" in line and (line["workload"], line["peer"]) not in self.failures]
        runs: dict[tuple[str, str, Shape], list[dict[str, Any]]] = {}
        for run in self.runs:
            runs.setdefault((run["workload"], run["peer"], Shape(*run["shape"])), []).append(run)
        for (workload, peer, shape), same in runs.items():
            medians = Medians(shape, *(statistics.median(run.get(field, math.nan) for run in same) for field in Medians._fields[1:]))
            best = self.workloads[workload]
            if medians.per_s >= best.get(peer, medians).per_s:
                best[peer] = medians

    def rivals(self, workload: str, nodes: int) -> list[str]:
        """Returns the durable peers of so many nodes that are not Holdfast, the fastest first."""
        rivals = {name for name, peer in self.peers.items() if peer["is_durable"] and peer["nodes"] == nodes and not peer["is_ours"]}
        best = self.workloads[workload]
        return sorted(rivals & set(best), key=lambda name: (-best[name].per_s, name))
