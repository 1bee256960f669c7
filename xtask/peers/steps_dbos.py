"""Drains a backlog of workflows of five empty steps with DBOS: `python steps_dbos.py WORKFLOWS CONCURRENCY POLL_SECONDS`.

It needs an empty PostgreSQL in DATABASE_URL.
"""

import os
import signal
import sys
import threading
from collections.abc import Callable

from backlog import CONCURRENCY, JOBS, count, report
from dbos import DBOS

STEPS, QUEUE = 5, "flows"

DBOS(
    config={
        "name": "bench",
        "system_database_url": os.environ["DATABASE_URL"],
        # No workflow waits for a connection, and none is tested with a round trip before each use.
        "sys_db_pool_size": 2 * CONCURRENCY,
        "db_engine_kwargs": {"pool_pre_ping": False},
        "log_level": "WARNING",
    }
)
calls: list[None] = []


def empty() -> int:
    calls.append(None)
    return 1


step: Callable[[], int] = DBOS.step()(empty)


def flow() -> int:
    total = sum(step() for _ in range(STEPS))
    count()
    return total


workflow = DBOS.workflow()(flow)
drained = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: drained.set())
DBOS.launch()

# Nothing runs before the queue is registered. A limit for the worker costs less than a global one, which the database has to count.
handles = [DBOS.enqueue_workflow(QUEUE, workflow) for _ in range(JOBS)]
DBOS.register_queue(QUEUE, worker_concurrency=CONCURRENCY, polling_interval_sec=float(sys.argv[3]))
assert drained.wait(600), "the backlog does not drain"

assert len(calls) == JOBS * STEPS, f"{len(calls)} steps ran"
for handle in handles:
    assert handle.get_result() == len(DBOS.list_workflow_steps(handle.workflow_id)) == STEPS, handle.workflow_id
DBOS.destroy()
report()
