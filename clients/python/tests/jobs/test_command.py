"""The options of `holdfast-worker`."""

import re
import subprocess
from urllib.request import urlopen

import pytest
from command import running
from waiting import LIMIT

TASKS = """
from holdfast import Client, Worker
worker = Worker(Client(), {"q": 100, "bulk": 1}, create_queues=True)
worker.on("work")(print)
"""


def test_queues_and_health_beside_a_project_that_cannot_be_loaded(client, tmp_path):
    (tmp_path / "tasks.py").write_text(TASKS)
    (tmp_path / "manage.py").write_text("os.environ.setdefault('DJANGO_SETTINGS_MODULE', 'absent')")
    client.create_queue("bulk")
    left, served = client.submit("q", kind="work"), client.submit("bulk", kind="work")
    with running(tmp_path, "tasks", "--queues", "bulk", "--health", "127.0.0.1:0", stderr=subprocess.PIPE) as worker:
        served.result(LIMIT)
        assert "working without Django" in worker.stderr.readline()
        address = next(found[0] for line in worker.stderr if (found := re.search(r"http://127.0.0.1:\d+", line)))
        with urlopen(f"{address}/live") as answer:
            assert answer.status == 200
    assert left.refresh()["attempt"] == 0


@pytest.mark.parametrize(("arguments", "message"), [
    ([], "name a worker"),
    (["tasks", "--queues", "a,,b"], "different queues"),
    (["tasks", "--health", "nonsense"], "health"),
    (["tasks", "--settings", "absent.settings"], "cannot find the module absent.settings"),
    (["django.contrib.contenttypes.models"], "needs Django's settings"),
])
def test_a_mistake_is_named(account, tmp_path, arguments, message):
    (tmp_path / "tasks.py").write_text(TASKS)
    with running(tmp_path, *arguments, stderr=subprocess.PIPE) as worker:
        errors = worker.communicate(timeout=LIMIT)[1]
    assert worker.returncode and message in errors.splitlines()[-1] and "Traceback" not in errors
