"""Other kinds get past the backlog of a kind whose breaker is open, though a snoozed job returns to its old place."""

from types import SimpleNamespace

import pytest
from holdfast import NewJob, Worker
from holdfast._worker import pacing as _pacing
from waiting import until, until_state


def fail(job):
    raise OSError("the service is down")


async def fail_async(job):
    fail(job)


@pytest.mark.parametrize(("handler", "process"), [(fail, False), (fail_async, False), (fail, True)])
def test_other_kinds_pass_though_the_queues_limit_cuts_each_claim_short(client, start, caplog, handler, process):
    client.set_limits("q", concurrency=3)
    worker = Worker(client, "q", concurrency=8, processes=1)
    worker.on("sick", process=process, max_attempts=1000, backoff={"first_seconds": 1, "factor": 1})(handler)
    worker.on("healthy")(lambda job: None)
    client.submit_many("q", [NewJob("sick") for _ in range(100)])
    start(worker)
    until(lambda: "circuit breaker opened" in caplog.text)
    until_state(client.submit("q", kind="healthy"), "succeeded")


@pytest.mark.parametrize("claim_seconds", [0.002, 0.02, 0.2])
def test_a_sweep_ends_however_slow_its_claims_are(monkeypatch, claim_seconds):
    pacing, due, now = _pacing.Pacing(), [0] * 1000, 0
    monkeypatch.setattr(_pacing, "time", SimpleNamespace(monotonic=lambda: now))
    while (oldest := next((index for index, at in enumerate(due) if at <= now), None)) is not None:
        job = SimpleNamespace(key=str(oldest), attempt=1)
        pacing.may_probe(job)
        due[oldest] = now + pacing.give_back(job)
        now += claim_seconds + pacing.pause_after_claim(is_drained=False, has_healthy_kinds=True)
        assert now < 10 + 3 * len(due) * claim_seconds
