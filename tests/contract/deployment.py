"""What a scenario works with: a server with the queue `jobs`, workers of one subject, and the folder that they share."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path
from typing import Any

from holdfast import Client
from holdfast.testing import Server, ServerError
from subject import Settings, Subject
from waiting import wait_for

Json = dict[str, Any]
FINAL_STATES = ("succeeded", "quarantined", "discarded", "cancelled")


class Deployment:
    def __init__(self, subject: str, server: Server, folder: Path) -> None:
        self.subject, self.server, self.folder = subject, server, folder
        self._account = account = server.account()
        self._workers: list[Subject] = []
        self.client = Client(server.endpoint, access_key_id=account.id, secret_access_key="test")
        self.client.create_queue("jobs")
        self.touch("runs")

    def start(self, name: str = "worker", **settings: Any) -> Subject:
        worker = Subject(Settings(self.subject, name, **settings), self.folder, self._account.environment)
        self._workers.append(worker)
        return worker

    def submit(self, *ids: str, action: str = "return", seconds: float = 0, queue: str = "jobs", **fields: Any) -> None:
        """Submits a job for each id, over HTTP, so that no library adds its defaults."""
        jobs = [{"id": id, "kind": "work", "payload": {"action": action, "seconds": seconds}, **fields} for id in ids]
        for start in range(0, len(jobs), 100):
            results = self.client.call("POST", f"/jobs/{queue}", {"jobs": jobs[start : start + 100]})["results"]
            assert all(result["status"] == 201 for result in results), results

    def limit_messages(self, count: int) -> None:
        """Gives the account a quota of messages."""
        account, environment = self._account.id, {**os.environ, **self._account.environment}
        for arguments in (["create", "limited", "--account", account], ["set-quota", account, f"--max-messages={count}"]):
            subprocess.run(["holdfast", "tenant", *arguments], env=environment, check=True)

    def touch(self, name: str) -> None:
        (self.folder / name).touch()

    def job(self, id: str, queue: str = "jobs") -> Json:
        return self.client.call("GET", f"/jobs/{queue}/{id}?payload=true&output=true")

    def events(self, id: str) -> list[str]:
        return [event["event"] for event in self.job(id)["timeline"]]

    def failures(self, id: str) -> list[str]:
        """Returns the code of each failed attempt."""
        return [event["code"] for event in self.job(id)["timeline"] if event["event"] == "failed"]

    def count(self, state: str) -> int:
        return self.client.call("GET", "/jobs/jobs?max=1")["counts"][state]

    def runs(self, worker: str | None = None) -> list[str]:
        """Returns the id of the job for each start of a handler, in order."""
        lines = (line.split() for line in (self.folder / "runs").read_text().split("\n")[:-1])
        return [id for name, id in lines if worker in (None, name)]

    def wait_for_run(self, id: str) -> None:
        wait_for(f"the handler of {id} to start", lambda: id in self.runs())

    def wait_until(self, id: str, state: str, queue: str = "jobs") -> Json:
        def reached() -> Json | None:
            job = self.job(id, queue)
            assert job["state"] == state or job["state"] not in FINAL_STATES, f"expected {state}: {job}"
            return job if job["state"] == state else None

        return wait_for(f"{id} to be {state}", reached)

    def wait_for_successes(self, count: int) -> None:
        def reached() -> bool:
            counts = self.client.call("GET", "/jobs/jobs?max=1")["counts"]
            assert counts["quarantined"] == counts["discarded"] == 0, counts
            return counts["succeeded"] >= count

        wait_for(f"{count} successes", reached)

    def close(self) -> None:
        """Kills the workers, and prints what pytest shows if the scenario has failed."""
        for worker in self._workers:
            worker.kill()
            print(f"--- log of {worker.name}\n{worker.log()[-3000:]}")
        print("--- last runs:", *self.runs()[-20:])
        try:
            self.server.account()
        except ServerError as error:
            print("---", error)
        else:
            print("--- first jobs:", self.client.call("GET", "/jobs/jobs?max=3"))


def numbered(prefix: str, count: int) -> list[str]:
    return [f"{prefix}-{number}" for number in range(count)]
