"""The training run of profile-guided optimisation: `python3 train.py BINARY FOLDER`.

The traffic resembles applications and differs from the benchmarks on purpose, so that their figures do not come from a build that
was fitted to them. The producers' requests are fixed and seeded. Consumers work until every message is done, so the number of their
requests varies a little with timing. LLVM_PROFILE_FILE needs `%p` or `%m`, because several servers write profiles.
"""

from __future__ import annotations

import argparse
import asyncio
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from random import Random
from typing import NamedTuple

from application import Application, Queue, consume
from deployment import Deployment
from sdk_client import ACCOUNTS, BOTO3, SDKS, Sdk, SdkClient, TrainingError

PHASE_SECONDS_MAX = 300


class Phase(NamedTuple):
    name: str
    # The requests of all producers together.
    requests: int
    producers: int
    consumers: int
    restarts_first: bool = False


class Plan(NamedTuple):
    name: str
    phases: tuple[Phase, ...]
    nodes: int = 1
    reactors: int = 1
    is_encrypted: bool = False


PLANS = (
    Plan(
        "plain",
        (
            Phase("one producer", 2000, 1, 0),
            Phase("one consumer", 0, 0, 1),
            Phase("steady", 5000, 6, 12),
            Phase("busy", 10000, 36, 14),
            Phase("backlog", 7000, 15, 0),
            Phase("restart, drain", 0, 0, 6, restarts_first=True),
        ),
    ),
    Plan("encrypted", (Phase("backlog", 1500, 3, 0), Phase("busy", 4500, 24, 12)), is_encrypted=True),
    Plan("two-reactors", (Phase("backlog", 1500, 3, 0), Phase("busy", 4500, 36, 14)), reactors=2),
    Plan("cluster", (Phase("steady", 2000, 4, 12), Phase("backlog", 3000, 12, 0), Phase("busy", 7000, 33, 16)), nodes=3),
)


class Traffic:
    """The connections of one phase."""

    def __init__(self, deployment: Deployment, application: Application, phase: Phase) -> None:
        self.deployment, self.application, self.phase = deployment, application, phase
        self.random = Random(f"{deployment.name} {phase.name}")
        self.calls: Counter[str] = Counter()
        self.clients: list[SdkClient] = []
        self.producing = phase.producers

    async def run(self) -> None:
        phase, queues = self.phase, list(self.application.queues.values())
        if not queues[0].url:
            await self.application.create(self.connect(BOTO3))

        tasks = [self.producer(self.connect(), ACCOUNTS[number % len(ACCOUNTS)]) for number in range(phase.producers)]
        # With fewer consumers than queues, each consumer takes several queues. With more, consumers share queues.
        tasks += [self.consumer(self.connect(), queues[number % len(queues) :: phase.consumers]) for number in range(phase.consumers)]

        try:
            await asyncio.wait_for(asyncio.gather(*tasks), PHASE_SECONDS_MAX)
        except TimeoutError:
            backlog = {queue.name: queue.backlog for queue in queues if queue.backlog}
            raise TrainingError(f"{phase.name} has not ended after {PHASE_SECONDS_MAX} s; backlog: {backlog}") from None
        except (OSError, asyncio.IncompleteReadError) as error:
            # A node's sockets close a moment before its exit code is known.
            await asyncio.sleep(0.5)
            self.deployment.require_running()
            raise TrainingError(f"{phase.name} lost a connection: {error!r}") from None

        for client in self.clients:
            client.close()

    def connect(self, sdk: Sdk | None = None) -> SdkClient:
        port, random = self.random.choice(self.deployment.ports), Random(self.random.getrandbits(64))
        self.clients.append(SdkClient(port, self.deployment.tls, sdk or SDKS[len(self.clients) % len(SDKS)], random, self.calls))
        return self.clients[-1]

    async def producer(self, client: SdkClient, account: str) -> None:
        for _ in range(self.phase.requests // self.phase.producers):
            await self.application.produce(client, account)
        self.producing -= 1

    async def consumer(self, client: SdkClient, queues: list[Queue]) -> None:
        while (filled := [queue for queue in queues if queue.backlog]) or self.producing:
            await consume(client, client.random.choice(filled or queues))


def train(deployment: Deployment, phases: tuple[Phase, ...]) -> None:
    application = Application()
    deployment.start()

    for phase in phases:
        started = time.monotonic()
        if phase.restarts_first:
            deployment.stop()
            deployment.start()

        traffic = Traffic(deployment, application, phase)
        asyncio.run(traffic.run())

        requests, seconds = sum(traffic.calls.values()), time.monotonic() - started
        connections = phase.producers + phase.consumers
        print(f"{deployment.name:<13}{phase.name:<15}{connections:>3} at a time {requests:>6} requests {seconds:>5.1f} s", flush=True)

    deployment.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the instrumented build")
    parser.add_argument("folder", type=Path, help="where the servers keep their data and logs, which stay only after a failure")
    arguments = parser.parse_args()

    # The default action of these signals would leave the servers running.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))

    arguments.folder.mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="training-", dir=arguments.folder))
    for plan in PLANS:
        deployment = None
        try:
            deployment = Deployment(arguments.binary.resolve(), folder / plan.name, plan.nodes, plan.reactors, plan.is_encrypted)
            train(deployment, plan.phases)
        except Exception as error:
            sys.exit(f"training failed in {plan.name}: {type(error).__name__}: {error}\n{deployment.log_tails() if deployment else ''}")
        finally:
            if deployment:
                deployment.kill()

    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
