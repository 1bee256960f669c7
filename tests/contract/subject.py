"""The workers under test, and how each is started. README.md says what their programs do."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import asdict, dataclass
from http.client import HTTPConnection
from pathlib import Path

from waiting import LIMIT_SECONDS, wait_for

SUBJECTS = ("threads", "asyncio", "processes", "node", "rust", "command")
PROGRAMS = Path(__file__).absolute().with_name("programs")
RELEASED_PROGRAMS = PROGRAMS.with_name("released")
REPOSITORY = PROGRAMS.parents[2]


@dataclass(frozen=True)
class Settings:
    subject: str
    name: str = "worker"
    queues: Sequence[str] = ("jobs",)
    concurrency: int = 1
    processes: int | None = None
    lease_seconds: int = 120
    stop_seconds: int = 120
    health: str | None = None
    create_queues: bool = False
    timeout_seconds: int | None = None
    max_attempts: int | None = None
    release: int = 1
    duplicate: bool = False
    # The hooks: "own" for those of `work` and the workflows, and "default" for the worker's default as well.
    on_failure: str | None = None
    workflows: Sequence[str] = ("workflow",)
    # The folder with the Python and Node.js libraries.
    libraries: str = os.environ.get("CONTRACT_LIBRARIES", str(REPOSITORY / "clients"))
    # The name of a program in `released`, which then replaces the subject's own.
    program: str | None = None


class Subject:
    """The process of one worker."""

    def __init__(self, settings: Settings, folder: Path, variables: dict[str, str]) -> None:
        self.name, self.settings = settings.name, settings
        self._log = folder / f"{self.name}.log"
        self._endpoints = (variables["HOLDFAST_ENDPOINT"], variables["HOLDFAST_CONTROL_ENDPOINT"])
        environment = {
            **os.environ,
            **variables,
            "CONTRACT_SETTINGS": json.dumps(asdict(settings)),
            "CONTRACT_LIBRARIES": settings.libraries,
            "PYTHONPATH": os.pathsep.join([f"{settings.libraries}/python", str(PROGRAMS), str(RELEASED_PROGRAMS)]),
        }
        with self._log.open("x") as log:
            self._process = subprocess.Popen(
                _command(settings), cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )

    def log(self) -> str:
        return self._log.read_text(errors="replace")

    def wait_for_log(self, pattern: str) -> None:
        wait_for(f"{self.name} to log {pattern}", lambda: re.search(pattern, self.log()))

    def probe(self, path: str) -> tuple[int, str]:
        """Returns the status and the body of a page of the health probe."""

        def logged() -> list[str]:
            return [url for url in re.findall(r"http://127\.0\.0\.1:\d+(?=\D)", self.log()) if url not in self._endpoints]

        address = wait_for("the address of the health probe", logged)[0].removeprefix("http://")
        with closing(HTTPConnection(address, timeout=LIMIT_SECONDS)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def terminate(self) -> None:
        self._process.terminate()

    def has_exited(self) -> bool:
        return self._process.poll() is not None

    def exit_code(self) -> int:
        """Waits for the process to end."""
        return self._process.wait(LIMIT_SECONDS)

    def stop(self) -> None:
        self.terminate()
        assert self.exit_code() == 0

    def kill(self) -> None:
        if self._process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()


def _command(settings: Settings) -> list[str]:
    if settings.subject == "node":
        return ["node", str(RELEASED_PROGRAMS / f"{settings.program}.mjs" if settings.program else PROGRAMS / "worker.mjs")]
    if settings.subject == "rust":
        return [os.environ["CONTRACT_RUST_WORKER"]]
    if settings.subject != "command":
        flags = _flags(queues=",".join(settings.queues), health=settings.health)
        return [sys.executable, "-m", "holdfast._command", settings.program or "tasks", *flags]
    flags = _flags(
        name=settings.name,
        queues=",".join(settings.queues),
        concurrency=settings.concurrency,
        lease=f"{settings.lease_seconds}s",
        grace=f"{settings.stop_seconds}s",
        health=settings.health,
        timeout=settings.timeout_seconds and f"{settings.timeout_seconds}s",
        max_attempts=settings.max_attempts,
        snooze="0s",
        snooze_exit_code=75,
        unsupported_exit_code=76,
    )
    kinds = ["work", "other", "mail", *(["added"] if settings.release == 2 else [])]
    script = ["sh", str(PROGRAMS / "handler.sh"), settings.name, str(settings.release)]
    return ["holdfast", "jobs", "work", "--output", *flags, *(f"--kind={kind}" for kind in kinds), "--", *script]


def _flags(**values: object) -> list[str]:
    return [f"--{name.replace('_', '-')}={value}" for name, value in values.items() if value is not None]
