"""A worker for `sick_worker.py`: `python sleeping_worker.py QUEUE SECONDS succeed|fail`."""

import sys
import time

from holdfast import Client, Job, Worker

queue, seconds, outcome = sys.argv[1:]


def sleep(_job: Job) -> None:
    time.sleep(float(seconds))
    if outcome == "fail":
        raise OSError("this host is sick")


worker = Worker(Client(), queue, concurrency=4)
worker.on("sleep")(sleep)
worker.run()
