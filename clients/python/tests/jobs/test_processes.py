"""Handlers in child processes, and the command `holdfast-worker`."""

import os
import subprocess
import sys

import in_child
import pytest
from holdfast import NewJob, Worker
from waiting import LIMIT, until, until_state

COMMAND = [sys.executable, "-m", "holdfast._command"]
TASKS = """
import os, time
from pathlib import Path
from holdfast import Client, Worker

worker = Worker(Client(), "q")

@worker.task(process=True, output=True)
def work(file):
    Path(file).write_text(str(os.getpid()))
    while os.path.exists(file):
        time.sleep(0.01)
    return "done"
"""
SLOW_IMPORT = """
import multiprocessing, os, time
from holdfast import Client, Worker

worker = Worker(Client(), "q")
if multiprocessing.parent_process():
    if os.path.exists("broken"):
        raise ImportError
    time.sleep(2.5)

@worker.task(process=True, timeout_seconds=2, max_attempts=1)
def quick():
    pass
"""


def is_gone(pid):
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True).stdout.strip()
    return not state or state.startswith("Z")


@pytest.fixture
def submit(client, start):
    worker = Worker(client, "q", concurrency=4, processes=2, lease_seconds=3)
    worker.on("act", process=True, output=True, backoff={"first_seconds": 600})(in_child.act)
    start(worker)
    return lambda action, file=None, **options: client.submit("q", kind="act", payload={"do": action, "file": str(file)}, **options)


def test_a_dying_child_fails_only_its_job(submit, tmp_path):
    file = tmp_path / "waiting"
    beside = submit("wait", file)
    until(file.exists)
    error = until_state(submit("die"), "waiting")["error"]
    assert (error["code"], error["message"]) == ("process_died", "the process ended with signal 9")
    file.unlink()
    child = beside.result(LIMIT)
    assert beside["attempt"] == 1 and child != os.getpid()
    assert submit("nothing").result(LIMIT) == child


def test_a_stopped_job_ends_its_child_and_what_that_started(submit, tmp_path):
    cancelled = submit("hang", tmp_path / "pids")
    pids = until(lambda: (tmp_path / "pids").exists() and (tmp_path / "pids").read_text().split())
    until_state(cancelled.cancel(), "cancelled")
    until(lambda: all(map(is_gone, pids)))
    child = submit("nothing").result(LIMIT)
    assert until_state(submit("hang", tmp_path / "pids", timeout_seconds=1), "waiting")["error"]["code"] == "timeout"
    until(lambda: is_gone(child))


def test_a_child_has_the_whole_job_and_its_errors_keep_their_meaning(client, submit, tmp_path, caplog):
    assert submit("steps", tmp_path / "report").wait(LIMIT)["result"]["key"] == str(tmp_path / "report")
    assert (tmp_path / "report").read_text() == "csv" and client.job("q", "next").result(LIMIT)
    for action, state, says in [
        ("permanent", "quarantined", "'code': 'bad', 'message': 'why'"),
        ("generator", "quarantined", "invalid_output"),
        ("later", "waiting", "'seconds': 600"),
        ("snooze", "waiting", "snoozed"),
        ("odd", "waiting", "'code': 'Unpicklable', 'message': 'SECRET b'"),
    ]:
        assert says in str(until_state(submit(action), state))
    assert "in_child.py" in caplog.text and "SECRET" not in caplog.text


def start_command(client, folder):
    """Returns the command, its running job, and the child that runs it."""
    (folder / "tasks.py").write_text(TASKS)
    (job,) = client.submit_many("q", [NewJob("work", {"file": "running"})])
    command = subprocess.Popen([*COMMAND, "tasks:worker"], cwd=folder, stderr=subprocess.PIPE, text=True)
    try:
        return command, job, until(lambda: (folder / "running").exists() and (folder / "running").read_text())
    except BaseException:
        command.kill()
        raise


def test_the_command_finishes_its_job_when_all_its_processes_get_sigterm(client, tmp_path):
    command, job, child = start_command(client, tmp_path)
    command.terminate()
    subprocess.run(["kill", child], check=True)
    (tmp_path / "running").unlink()
    assert "working on q with concurrency 1; kinds: work" in command.communicate(timeout=LIMIT)[1]
    assert command.returncode == 0 and job.result(0) == "done" and is_gone(child)


def test_children_end_with_a_killed_worker(client, tmp_path):
    command, _, child = start_command(client, tmp_path)
    command.kill()
    command.communicate(timeout=LIMIT)
    until(lambda: is_gone(child))


@pytest.mark.parametrize(("target", "says"), [("nowhere", "cannot find the module nowhere"), ("json:app", "json has no Worker named app")])
def test_the_command_says_what_it_cannot_find(target, says):
    command = subprocess.run([*COMMAND, target], capture_output=True, text=True)
    assert command.returncode == 2 and says in command.stderr


@pytest.mark.parametrize("timeout", [None, 2])
def test_a_childs_imports_are_no_part_of_a_timeout_and_their_error_fails_a_job(client, tmp_path, timeout):
    (tmp_path / "slow.py").write_text(SLOW_IMPORT)
    (tmp_path / "broken").touch()
    with subprocess.Popen([*COMMAND, "slow:worker"], cwd=tmp_path) as command:
        try:
            failed = client.submit("q", kind="quick", timeout_seconds=timeout).wait(LIMIT)
            assert client.job("q", failed.id, payload=True)["error"]["error_type"] == "ImportError"
            (tmp_path / "broken").unlink()
            assert client.submit("q", kind="quick", timeout_seconds=timeout).wait(LIMIT)["state"] == "succeeded"
        finally:
            command.kill()
