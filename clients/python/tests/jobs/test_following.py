"""A client without an endpoint of its own follows the test's account."""

import asyncio

import pytest
from holdfast import AsyncClient, Client, HoldfastError, Worker
from holdfast.testing import Server
from waiting import LIMIT


def has_queue(client, queue):
    try:
        return bool(client.limits(queue))
    except HoldfastError as error:
        assert error.code == "not_found"
        return False


@pytest.fixture(autouse=True)
def outside(monkeypatch):
    """The server that the environment names outside tests."""
    with Server() as server:
        monkeypatch.setenv("HOLDFAST_ENDPOINT", server.endpoint)
        yield server


def test_what_was_made_on_import_follows_each_test(server, outside):
    client, async_client, explicit = Client(), AsyncClient(), Client(outside.endpoint)
    client.create_queue("outside")  # Leaves an idle connection to the other server.
    worker = Worker(client, "sums", create_queues=True)
    double = worker.task(kind="double", output=True)(lambda number: 2 * number)

    for number in (1, 2):
        with server.account(), worker:
            assert double.options(id="same").submit(number).result(LIMIT) == 2 * number
            assert Client().job("sums", asyncio.run(double.submit_async(0)).id)
            assert asyncio.run(async_client.job("sums", "same"))["state"] == "succeeded"
            assert has_queue(explicit, "outside") and not has_queue(client, "outside")
    assert has_queue(client, "outside") and not has_queue(client, "sums")


def test_a_client_made_in_a_test_keeps_its_account_until_that_ends(server):
    with server.account():
        client = Client()
        client.create_queue("first")
        with server.account():
            assert has_queue(client, "first")
    with server.account():
        assert not has_queue(client, "first")


def test_a_worker_that_outlives_its_test_stays_with_that_account(server):
    worker = Worker(Client(), "q", create_queues=True)
    worker.on("work")(print)
    with server.account():
        inside = Client()
        worker.__enter__()
    try:
        for _ in range(2):
            assert inside.submit("q", kind="work").wait(LIMIT)["state"] == "succeeded"
    finally:
        worker.__exit__()
    assert not has_queue(Client(), "q")
