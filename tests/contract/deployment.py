"""What a scenario works with: a server with the queue `jobs`, workers of one subject, and the folder that they share."""

from __future__ import annotations

import json
import os
import subprocess
from collections import defaultdict
from pathlib import Path
from typing import Any

from holdfast import Client
from holdfast.testing import Account, Server, ServerError
from subject import Settings, Subject
from waiting import wait_for

Json = dict[str, Any]
FINAL_STATES = ("succeeded", "quarantined", "discarded", "cancelled")


class Deployment:
    def __init__(self, subject: str, server: Server, folder: Path, account_id: str | None = None) -> None:
        self.subject, self.server, self.folder = subject, server, folder
        self._account = account = Account(server, account_id) if account_id else server.account()
        self.account_id = account.id
        self._workers: list[Subject] = []
        self.client = Client(server.endpoint, access_key_id=account.id, secret_access_key="test")
        self.client.create_queue("jobs")
        self.touch("runs")

    def start(self, name: str = "worker", **settings: Any) -> Subject:
        worker = Subject(Settings(**{"subject": self.subject, "name": name, **settings}), self.folder, self._account.environment)
        self._workers.append(worker)
        return worker

    def crash(self, then_touch: str) -> None:
        """Kills the newest worker, creates a file, and starts a worker with the same settings."""
        old = self._workers[-1]
        old.kill()
        self.touch(then_touch)
        self.expire_leases()
        self.start(**{**vars(old.settings), "name": f"worker-{len(self._workers)}"})

    def expire_leases(self) -> None:
        # The server may still answer a dead worker's last claim.
        while self.count("running"):
            self.server.advance(Settings.lease_seconds + 1)

    def submit(self, *ids: str, action: str = "return", seconds: float = 0, queue: str = "jobs", **fields: Any) -> None:
        """Submits a job for each id, over HTTP, so that no library adds its defaults."""
        jobs = [{"id": id, "kind": "work", "payload": {"action": action, "seconds": seconds}, **fields} for id in ids]
        for start in range(0, len(jobs), 100):
            results = self.client.call("POST", f"/jobs/{queue}", {"jobs": jobs[start : start + 100]})["results"]
            assert all(result["status"] == 201 for result in results), results

    def limit_messages(self, count: int) -> None:
        """Gives the account a quota of messages."""
        self.holdfast("tenant", "create", "limited", "--account", self.account_id)
        self.holdfast("tenant", "set-quota", self.account_id, f"--max-messages={count}")

    def holdfast(self, *arguments: str) -> str:
        """Runs a command, and returns its standard output."""
        environment = {**os.environ, **self._account.environment}
        return subprocess.check_output(["holdfast", *arguments], cwd=self.folder, env=environment, text=True)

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
        return self.counts()[state]

    def counts(self) -> dict[str, int]:
        return self.client.call("GET", "/jobs/jobs?max=1")["counts"]

    def jobs(self, state: str) -> list[Json]:
        page = self.client.call("GET", f"/jobs/jobs?state={state}&max=100")
        jobs = page["jobs"]
        while page["next"]:
            page = self.client.call("GET", f"/jobs/jobs?state={state}&max=100&after={page['next']}")
            jobs += page["jobs"]
        return jobs

    def parts(self, id: str, type: str) -> dict[str, Json]:
        page = self.client.call("GET", f"/jobs/jobs/{id}/parts?type={type}&max=1000")
        return {part["name"]: part for part in page["parts"]}

    def signal(self, id: str, name: str, value: Any = None) -> None:
        self.client.call("PUT", f"/jobs/jobs/{id}/signals/{name}", {"output": value})

    def send(self, id: str, channel: str, value: Any, /, **fields: str) -> None:
        self.client.call("POST", f"/jobs/jobs/{id}/inbox/{channel}", {"output": value, **fields})

    def cancel(self, id: str, **fields: bool) -> Json:
        return self.client.call("POST", f"/jobs/jobs/{id}/cancel", fields)

    def replay(self, id: str, **fields: bool) -> None:
        self.client.call("POST", f"/jobs/jobs/{id}/replay", fields)

    def log(self) -> str:
        return "".join(worker.log() for worker in self._workers)

    def lines(self, name: str) -> list[str]:
        """Returns the complete lines of a file that the workers append to."""
        file = self.folder / name
        return file.read_text().split("\n")[:-1] if file.exists() else []

    def step_keys(self) -> defaultdict[str, dict[str, list[str]]]:
        """Returns, for each job and each of its steps, the idempotency key of each run of the code."""
        found: defaultdict[str, dict[str, list[str]]] = defaultdict(dict)
        for id, name, key in map(str.split, self.lines("steps")):
            found[id].setdefault(name, []).append(key)
        return found

    def step_runs(self, id: str) -> dict[str, int]:
        return {name: len(keys) for name, keys in self.step_keys()[id].items()}

    def step_order(self, *ids: str) -> list[str]:
        """Returns the name of the step or undo for each run of its code in these jobs, in order."""
        return [name for id, name, _ in map(str.split, self.lines("steps")) if id in ids]

    def undos(self, id: str) -> list[Json]:
        """Returns the arguments of each run of an undo, in order."""
        return [undo for undo in map(json.loads, self.lines("undos")) if undo["job"] == id]

    def undone(self, id: str) -> list[tuple[str, Any]]:
        """Returns the step and its result for each run of an undo, in order."""
        return [(undo["step"], undo["result"]) for undo in self.undos(id)]

    def runs(self, worker: str | None = None) -> list[str]:
        """Returns the id of the job for each start of a handler, in order."""
        return [id for name, id in map(str.split, self.lines("runs")) if worker in (None, name)]

    def wait_for_run(self, id: str) -> None:
        wait_for(f"the handler of {id} to start", lambda: id in self.runs())

    def wait_until(self, id: str, state: str, queue: str = "jobs") -> Json:
        def reached() -> Json | None:
            job = self.job(id, queue)
            assert job["state"] == state or job["state"] not in FINAL_STATES, f"expected {state}: {job}"
            return job if job["state"] == state else None

        return wait_for(f"{id} to be {state}", reached)

    def wait_for_step(self, id: str, name: str, runs: int = 1) -> None:
        wait_for(f"the step {name} of {id} to begin", lambda: self.step_runs(id).get(name, 0) >= runs)

    def wait_until_suspended(self, id: str, *names: str) -> Json:
        """Waits until the job waits for exactly these."""

        def suspended() -> Json | None:
            job = self.job(id)
            assert job["state"] not in FINAL_STATES, job
            waits = job.get("waits") or [job.get("waiting_for", {})]
            return job if job["state"] == "waiting" and {wait.get("name") for wait in waits} == set(names) else None

        return wait_for(f"{id} to wait for {' and '.join(names)}", suspended)

    def output(self, id: str) -> Any:
        return self.wait_until(id, "succeeded")["output"]

    def permanent_error(self, id: str) -> Json:
        error = self.wait_until(id, "quarantined")["error"]
        assert error["class"] == "permanent", error
        return error

    def wait_for_successes(self, count: int) -> None:
        def reached() -> bool:
            counts = self.counts()
            assert counts["quarantined"] == counts["discarded"] == 0, counts
            return counts["succeeded"] >= count

        wait_for(f"{count} successes", reached)

    def close(self) -> None:
        for worker in self._workers:
            worker.kill()
        self.print_logs()

    def print_logs(self) -> None:
        """Prints what pytest shows if the scenario has failed."""
        for worker in self._workers:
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
