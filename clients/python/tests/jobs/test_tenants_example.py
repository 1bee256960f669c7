"""The application in examples/tenants keeps its promises while its worker and its server are killed."""

import os
import runpy
import socket
import sqlite3
import subprocess
import sys
from contextlib import closing, suppress
from datetime import datetime
from pathlib import Path

import pytest
from holdfast import HoldfastError
from waiting import LIMIT, until

EXAMPLE = Path(__file__).parents[4] / "examples/tenants"
RATE_JOBS, RATE_SECONDS = 5, 2
INVOICES = 12


class Program:
    def __init__(self, folder, *command):
        self._folder, self._command, self._process = folder, command, None

    def start(self):
        self._process = subprocess.Popen(self._command, cwd=self._folder)

    def kill(self):
        if self._process:
            self._process.kill()
            self._process.wait()

    def restart(self):
        self.kill()
        self.start()


@pytest.fixture
def programs(tmp_path, monkeypatch):
    """The server, which keeps its port and its data, and the worker."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    monkeypatch.setenv("HOLDFAST_ENDPOINT", f"http://127.0.0.1:{port}")

    options = ["--dev", "--config", os.devnull, "--port", str(port), "--control-port", "0", "--data-dir", "data"]
    programs = Program(tmp_path, "holdfast", "serve", *options), Program(tmp_path, sys.executable, EXAMPLE / "worker.py")
    yield programs
    for program in programs:
        program.kill()


def has_rate(client):
    with suppress(HoldfastError):
        return client.limits("tenants")["rate_per_group"]


def starts_of(jobs):
    events = [event for job in jobs for event in job.refresh()["timeline"]]
    return sorted(datetime.fromisoformat(event["at"]).timestamp() for event in events if event["event"] == "delivered")


def test_the_example_survives_kills_of_its_worker_and_its_server(programs, tmp_path):
    server, worker = programs
    server.start()
    worker.start()
    tasks = runpy.run_path(str(EXAMPLE / "tasks.py"))
    client, send_invoice, index_document = tasks["client"], tasks["send_invoice"], tasks["index_document"]
    until(lambda: has_rate(client))

    with closing(sqlite3.connect(tmp_path / "tenants.db", timeout=LIMIT, autocommit=True)) as database:
        # The lock keeps the handlers running, so that each kill interrupts some.
        database.execute("begin immediate")
        invoices = [send_invoice.submit("acme", number, "ada@example.com") for number in range(INVOICES)]
        until(lambda: client.counts("tenants")["running"] >= RATE_JOBS)
        worker.kill()

        undeliverable = send_invoice.submit("globex", 1, "not an address")
        drafts = [index_document.submit("globex", 7, text) for text in ("Dra", "Draft")]
        server.restart()
        drafts.append(index_document.submit("globex", 7, "Draft two"))

        database.execute("commit")
        worker.start()
        until(lambda: client.counts("tenants")["succeeded"] >= 2)
        server.restart()

        assert [job.wait(LIMIT)["state"] for job in invoices] == ["succeeded"] * INVOICES
        assert undeliverable.wait(LIMIT)["state"] == "quarantined"
        assert drafts[-1].wait(LIMIT)["state"] == "succeeded"
        statuses = database.execute("select * from invoices order by tenant, invoice").fetchall()
        documents = database.execute("select * from documents").fetchall()

    assert statuses == [*(("acme", number, "sent") for number in range(INVOICES)), ("globex", 1, "failed: bad_address")]
    assert len({draft.id for draft in drafts}) == 1
    assert documents == [("globex", 7, "Draft two")]

    # These times are the server's own, which it rounds to milliseconds.
    starts = starts_of(invoices)
    assert len(starts) >= INVOICES + RATE_JOBS
    assert min(later - earlier for earlier, later in zip(starts, starts[RATE_JOBS:], strict=False)) >= RATE_SECONDS - 0.01
