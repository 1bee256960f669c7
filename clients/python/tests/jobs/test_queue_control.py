"""Lists, counts and bulk actions, and submissions that would have no effect."""

import asyncio

import pytest
from holdfast import AsyncClient, BatchError, Client, HoldfastError, NewJob, Permanent, Worker
from waiting import until


def quarantine(client, *jobs):
    def reject(job):
        raise Permanent("rejected")

    worker = Worker(client, "q")
    worker.on("bad")(reject)
    handles = client.submit_many("q", jobs)
    worker.drain()
    return handles


def test_a_list_follows_pages_only_as_far_as_it_is_read(client, front):
    ids = [f"a-{number:03}" for number in range(120)]
    client.submit_many("q", [*(NewJob("export", id=id, group="a&b") for id in ids), NewJob("export", id="b", group=7)])

    assert next(Client(front.url).jobs("q")).refresh().id == ids[0]
    assert len(front.requests) == 2
    assert [job.id for job in client.jobs("q", group="a&b", state="queued", kind=None)] == ids
    assert [job.id for job in client.jobs("q", limit=101)] == ids[:101]

    async def listed():
        return [job.id async for job in AsyncClient().jobs("q", group=7)]

    assert asyncio.run(listed()) == ["b"]


def test_counts_separate_scheduled_jobs_from_due_ones(client):
    quarantine(client, NewJob("bad"))
    client.submit_many("q", [NewJob("export"), NewJob("export"), NewJob("export", delay_seconds=600)])
    others = dict.fromkeys(["running", "waiting", "succeeded", "cancelled", "discarded"], 0)
    assert client.counts("q") == {"scheduled": 1, "due": 2, "quarantined": 1, **others}


def test_a_paused_queue_delivers_nothing(client):
    worker = Worker(client, "q")
    job = worker.task(lambda: None, kind="export").submit()
    assert client.pause("q")["paused"]
    worker.drain()
    assert job.refresh()["state"] == "queued"

    assert not client.resume("q")["paused"]
    worker.drain()
    assert job.refresh()["state"] == "succeeded"


def test_bulk_actions_reach_all_pages_and_only_the_matching_jobs(client):
    client.submit_many("q", [NewJob("export", group="acme" if number else "globex", delay_seconds=600) for number in range(1051)])
    assert client.cancel_jobs("q", group="acme") == 1050
    assert client.run_jobs("q", all=True) == 1
    assert [job["group"] for job in client.jobs("q", state="queued")] == ["globex"]


def test_quarantined_jobs_are_discarded_or_replayed_by_group(client):
    acme, globex, other = quarantine(client, *(NewJob("bad", group=group) for group in ("acme", "globex", "other")))
    assert asyncio.run(AsyncClient().discard_jobs("q", group="acme", code="rejected")) == 1
    assert client.replay_jobs("q", group="globex", rate=100)["to_replay"] == 1

    until(lambda: globex.refresh()["state"] == "queued")
    assert (acme.refresh()["state"], other.refresh()["state"]) == ("discarded", "quarantined")


@pytest.mark.parametrize("filters", [{"group": None}, {"kind": "export", "group": ""}, {"all": True, "group": None}, {"gruop": "a"}])
def test_a_filter_without_a_value_never_widens_an_action(client, front, filters):
    calls = Client(front.url)
    for action in (calls.cancel_jobs, calls.discard_jobs, calls.run_jobs, calls.replay_jobs):
        with pytest.raises((TypeError, ValueError), match="group must have a value|has no option"):
            action("q", **filters)
    with pytest.raises(ValueError, match="all=True"):
        calls.cancel_jobs("q")
    assert front.requests == []


def test_limits_include_the_rate_of_a_group_and_the_time_in_quarantine(client):
    client.set_limits("q", rate_per_group={"jobs": 5, "per_seconds": 1.5}, quarantine_seconds=3600)
    limits = client.limits("q")
    assert (limits["rate_per_group"], limits["quarantine_seconds"]) == ({"jobs": 5, "per_seconds": 2}, 3600)


def test_the_id_of_a_job_that_will_not_run_raises(client):
    quarantine(client, NewJob("bad", id="stuck"))
    client.submit("q", "album-7", "export").cancel()
    with pytest.raises(HoldfastError, match="job_ended.*unique_key.*replace"):
        client.submit("q", "album-7", "export")

    with pytest.raises(BatchError) as rejected:
        client.submit_many("q", [NewJob("export", id="album-7"), NewJob("bad", id="stuck"), NewJob("export")])
    ended, quarantined, new = rejected.value.results
    assert (ended.code, quarantined.code, new["state"]) == ("job_ended", "job_quarantined", "queued")


def test_a_generated_id_or_a_recorded_call_is_only_a_repeat(client):
    generated = NewJob("export")
    client.submit_many("q", [generated])[0].cancel()
    assert client.submit_many("q", [generated])[0]["state"] == "cancelled"

    client.submit("q", "album-7", "export").cancel()
    worker = Worker(client, "q")

    @worker.workflow
    def resubmit():
        client.submit("q", "album-7", "export")
        client.submit_many("q", [NewJob("export", id="album-7")])

    job = resubmit.submit()
    worker.drain()
    assert job.refresh()["state"] == "succeeded"


def test_the_key_of_another_kind_is_a_conflict(client):
    client.submit("q", kind="reindex", unique_key=42)
    with pytest.raises(HoldfastError, match="job_conflict(?=.*reindex)(?=.*email)"):
        client.submit("q", kind="email", unique_key=42)


def test_only_a_task_with_a_hook_and_a_lifetime_announces_the_hook(client, front):
    worker = Worker(Client(front.url, tracing=False), "q")
    hooked = worker.task(lambda: None, kind="hooked", on_failure=lambda job, error: None)
    hooked.submit()
    hooked.options(expires_seconds=60, group=None, replace=False).submit()
    worker.task(lambda: None, kind="bare", expires_seconds=60).submit()

    bodies = [{name: value for name, value in body.items() if name not in ("kind", "payload")} for _, body in front.requests]
    assert bodies == [{}, {"expires_seconds": 60, "on_failure": True}, {"expires_seconds": 60}]
