"""What is submitted arrives as it was meant, or is refused with its name."""

import json
import sqlite3
import subprocess
import sys
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Sequence
from contextlib import closing
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import StrEnum
from ipaddress import IPv4Address
from pathlib import Path
from types import MappingProxyType
from typing import Annotated, Any, Literal, NewType
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
import shapes
from holdfast import AsyncClient, Client, NewJob, RetryAfter, Snooze, Worker, current_job, outbox, run_twice
from holdfast._values.signature import Signature
from shapes import Color, Draft, Level, Login, Order, Part, Renamed, Row, RushOrder, Stay
from waiting import LIMIT, until_state

ID = UUID(int=7)
DAY = date(2027, 10, 31)
NOON = datetime(2027, 10, 31, 12, 0, 0, 500_000, UTC)
ORDER = Order(orderId=ID, total=Decimal("0.10"))
CYCLE = []
CYCLE.append(CYCLE)


def arrived(hint, value):
    def take(thing: hint):
        pass

    job = Worker(Client(), "q").task(take).new_job(value)
    return Signature(take).decode(json.loads(json.dumps(job.payload)))["thing"]


@pytest.mark.parametrize(("hint", "value"), [
    *((type(value), value) for value in [
        ID, DAY, NOON, datetime(2027, 1, 1), time(3, 4), timedelta(days=-400, microseconds=1), Decimal("1.10"), b"\xff\0", Color.RED,
        Level.HIGH, IPv4Address("192.0.2.1"), Stay(DAY, 2), Part(Decimal(1), [Part(Decimal(2))]), ORDER, Renamed(name="a"), 2**70, 1.0,
    ]),
    (Path, Path("a/b")), (Row, {"id": ID}), (set[UUID], {ID}), (frozenset[int], frozenset({1})), (deque[date], deque([DAY])),
    (tuple[UUID, date], (ID, DAY)), (tuple[UUID, ...], (ID, ID)), (Sequence["UUID"], [ID]), (Counter[int], Counter([1])),
    (dict[int, list[Order]], {1: [ORDER]}), (dict[UUID, str], {ID: "a"}), (dict[Level, int], {Level.HIGH: 1}),
    (frozendict, frozendict(a=1)), (frozendict[int, UUID] | None, frozendict({1: ID})), (set[frozendict], {frozendict(a=1)}),
    (UUID | None, None), (UUID, None), (list[UUID] | None, [ID]), (UUID | str, "text"), (UUID | Literal["all"], "all"),
    (datetime | date, DAY), (date | datetime, NOON), (Order | RushOrder, RushOrder(orderId=ID, total=Decimal(1))),
    (Annotated[UUID, "note"], ID), (NewType("UserId", UUID), ID), (Literal[Color.RED], Color.RED), (int, "not validated"),
])
def test_an_argument_is_restored_by_its_annotation(hint, value):
    assert repr(arrived(hint, value)) == repr(value)


def test_the_json_form_of_a_type_is_taken_and_a_time_keeps_its_offset():
    assert arrived(UUID, str(ID)) == ID and arrived(Decimal, 0.1) == Decimal("0.1") and arrived(Any, (1, 2)) == [1, 2]
    assert arrived(datetime, "2027-10-31T12:00:00.5Z") == NOON
    repeated = datetime(2027, 10, 31, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"), fold=1)
    assert arrived(datetime, repeated).isoformat() == "2027-10-31T02:30:00+01:00"


@pytest.mark.parametrize(("hint", "value", "says"), [
    (Any, ID, " has the type UUID, but would arrive as str"), (dict, {"at": [NOON]}, ".at[0] has the type datetime"),
    (Any, {1}, " has the type set"), (dict, {1: "a"}, " has the type int"), (dict, {1: "a", "1": "b"}, " has keys that are the same"),
    (float, float("nan"), " is nan"), (list, [float("inf")], "[0] is inf"), (list, CYCLE, " contains itself"),
    (Any, [object()], "[0] has the type object"), (Color, "blue", " is not a valid Color"), (date, NOON, " has the type datetime"),
    (datetime, DAY, " has the type date"), (bytes, "abcd", " has the type str"), (float, Decimal(1), " has the type Decimal"),
    (Order, RushOrder(orderId=ID, total=Decimal(1)), " has the type RushOrder"), (Login, Login(password="x"), " has a secret field"),
    (Draft, Draft(note="lost"), ".note has the type str"), ("NotImported", ID, " has the type UUID"),
])
def test_an_argument_that_would_change_is_refused_by_name(hint, value, says):
    with pytest.raises((TypeError, ValueError)) as refused:
        arrived(hint, value)
    assert f"the argument thing{says}" in str(refused.value)


@pytest.mark.parametrize(("function", "process"), [(shapes.bill, False), (shapes.bill_async, False), (shapes.bill, True)])
def test_values_travel_as_plain_json_to_each_sort_of_handler_and_back(client, start, function, process):
    worker = Worker(client, "q")
    job = worker.task(kind="bill", output=True, process=process)(function).submit(ORDER, NOON, user=ID)
    payload = client.job("q", job.id, payload=True)["payload"]
    assert payload == {"order": {"orderId": str(ID), "total": "0.10"}, "at": "2027-10-31T12:00:00.500000+00:00", "user": str(ID)}
    start(worker)
    assert job.result(LIMIT) == (Decimal("0.20"), DAY, 7) and job["output"] == ["0.20", "2027-10-31", 7]
    assert client.submit("q", kind="bill", payload={"order": ORDER, "at": NOON, "user": ID}).result(LIMIT) == job["output"]
    # Another release may have changed the model.
    other = until_state(client.submit("q", kind="bill", payload={**payload, "order": {}}), "waiting")
    assert (other["error"]["class"], other["attempt"]) == ("unsupported", 0) and "the argument order" in other["error"]["message"]


def test_submit_middleware_may_convert_what_a_task_would_refuse(client):
    @client.use
    def convert(submission):
        submission.payload = {name: str(value) if isinstance(value, complex) else value for name, value in submission.payload.items()}
        yield

    task = Worker(client, "q").task(kind="take")(lambda thing: None)
    assert client.job("q", task.submit(1j).id, payload=True)["payload"] == {"thing": "1j"}
    with pytest.raises(TypeError, match="the argument thing"):
        task.submit(ID)


def through_the_outbox(call, value):
    with closing(sqlite3.connect(":memory:")) as connection:
        call(connection, "q", "a", "paid", value)


@pytest.mark.parametrize("send", [
    lambda client, value: client.signal("q", "a", "paid", value),
    lambda client, value: client.send("q", "a", "paid", value),
    lambda _, value: through_the_outbox(outbox.signal, value),
    lambda _, value: through_the_outbox(outbox.send, value),
    lambda _, value: run_twice(lambda job: None, signals={"paid": value}),
    lambda _, value: run_twice(lambda job: None, messages={"paid": [value]}),
], ids=["signal", "send", "outbox.signal", "outbox.send", "rehearsed signal", "rehearsed message"])
def test_each_sender_rejects_a_value_that_would_arrive_as_a_different_one(client, send):
    with pytest.raises(TypeError, match=r"\.prices\[0\] has the type Decimal, but would be read as str \(try: convert it"):
        send(client, {"prices": [Decimal("9.90")]})


@pytest.mark.parametrize(("value", "name"), [
    (DAY, "date"), (NOON, "datetime"), (time(12), "time"), (timedelta(1), "timedelta"), (ID, "UUID"), (b"a", "bytes"), ({1}, "set"),
    (Color.RED, "Color"), (ORDER, "Order"), (Part(Decimal(1)), "Part"), ({1: "a"}, "int"), ({Level.HIGH: "a"}, "Level"),
    (object(), "object"),
])
def test_a_signal_that_differs_from_its_json_is_rejected(value, name):
    with pytest.raises(TypeError, match=f"the signal paid has the type {name}, ") as rejected:
        run_twice(lambda job: None, signals={"paid": value})
    assert "dataclass" not in str(rejected.value)


def test_a_signal_of_json_arrives_unchanged():
    value = {"a": [None, True, 1, 1.0, -0.0, 2**70, "é", {}]}
    assert repr(run_twice(lambda job: job.steps.signal("paid"), signals={"paid": value}, workflow=True)) == repr(value)


def test_a_value_is_rejected_inside_a_container_that_is_accepted():
    with pytest.raises(TypeError, match=r"paid\.days\[0\] has the type date, "):
        run_twice(lambda job: None, signals={"paid": frozendict(days=(DAY,))})


class Status(StrEnum):
    PAID = "paid"


class Markup(str):
    pass


@pytest.mark.parametrize(("value", "expected"), [
    ((1, (2,)), [1, [2]]), (deque([1]), [1]), (frozendict(a=(1,)), {"a": [1]}), (OrderedDict(a=1), {"a": 1}),
    (defaultdict(int, a=1), {"a": 1}), (MappingProxyType({"a": 1}), {"a": 1}), (Level.HIGH, 2), (Markup("<b>"), "<b>"),
    ({Status.PAID: Status.PAID}, {"paid": "paid"}),
], ids=repr)
def test_a_signal_that_equals_its_json_or_only_changes_its_container_arrives(value, expected):
    assert repr(run_twice(lambda job: job.steps.signal("paid"), signals={"paid": value}, workflow=True)) == repr(expected)


@pytest.fixture(params=[False, True], ids=["blocking", "async"])
def sender(request, client, verb):
    """A worker, its job and a list of prices. The job sends the last price to another job, and then waits for the signal `go`."""
    client.create_queue("idle")
    receiver = client.submit("idle", kind="receiver")
    worker = Worker(client, "q")
    prices = []

    def blocking():
        getattr(receiver, verb)("paid", prices[-1])
        current_job().steps.signal("go")

    async def awaiting():
        async with AsyncClient() as other:
            await getattr(other, verb)("idle", receiver.id, "paid", prices[-1])
        await current_job().steps.signal_async("go")

    job = worker.workflow(max_attempts=1)(awaiting if request.param else blocking).submit()
    return worker, job, prices


@pytest.mark.parametrize("verb", ["signal", "send"])
def test_a_workflow_finishes_if_it_has_already_sent_a_value_that_is_now_rejected(sender):
    worker, job, prices = sender
    prices.append("9.90")  # The request and the record are the same as those of 0.4.0 for the Decimal.
    worker.drain()
    assert job.refresh()["state"] == "waiting"

    prices.append(Decimal("9.90"))
    job.signal("go")
    worker.drain()
    assert job.refresh()["state"] == "succeeded"


@pytest.mark.parametrize("verb", ["signal", "send"])
def test_a_workflow_whose_new_call_was_rejected_continues_in_a_replay_with_corrected_code(client, sender):
    worker, job, prices = sender
    prices.append(Decimal("9.90"))
    worker.drain()
    assert job.refresh()["state"] == "quarantined"
    assert "value has the type Decimal" in job["error"]["message"]

    prices.append("9.90")
    client.replay("q", job.id)
    worker.drain()
    assert job.refresh()["state"] == "waiting"


def test_the_library_does_not_import_pydantic():
    subprocess.run([sys.executable, "-c", "import sys, holdfast; assert 'pydantic' not in sys.modules"], check=True)


def test_any_text_and_any_whole_number_arrive_as_sent(client, start):
    worker, payload = Worker(client, "q"), ["cut \ud83d", "\\\ude00", "\0\uffff\U0001f600", 1234567890123456789, -(2**80)]
    worker.on("echo", output=True)(lambda job: job.payload)
    start(worker)
    for job in [client.submit("q", kind="echo", payload=payload), *client.submit_many("q", [NewJob("echo", payload)])]:
        assert job.result(LIMIT) == payload


def test_durations_are_rounded_up_and_numbers_and_uuids_become_text(front, client):
    client = Client(front.url)
    given = {"timeout_seconds": 0.2, "backoff": {"first_seconds": timedelta(minutes=1)}, "group": 42, "unique_key": ID, "max_attempts": 3.0}
    sent = {"timeout_seconds": 1, "backoff": {"first_seconds": 60}, "group": "42", "unique_key": str(ID), "max_attempts": 3}
    for delay in (300.0, 299.1, timedelta(minutes=5)):
        assert client.submit("q", ID, "mail", delay_seconds=delay, metadata={"user": 1}, **given).id == str(ID)
        assert front.requests[-1][1] == {"kind": "mail", "payload": None, "delay_seconds": 300, "metadata": {"user": "1"}, **sent}
    assert client.cancel("q", ID)["state"] == client.job("q", ID, wait=0.5)["state"] == "cancelled"
    assert Worker(client, "q").task(kind="mail")(lambda: None).options(id=0).submit().id == "0"
    client.set_schedule("q", "daily", "mail", DAY, every_seconds=timedelta(days=1), paused=True, **given)
    assert front.requests[-1][1] == {"kind": "mail", "payload": "2027-10-31", "every_seconds": 86_400, "paused": True, **sent}
    assert client.set_limits("q", rate={"jobs": 1, "per_seconds": timedelta(hours=1)})["rate"]["per_seconds"] == 3600


@pytest.mark.parametrize("option", [
    {"delay_seconds": "5m"}, {"delay_seconds": float("nan")}, {"timeout_seconds": True}, {"max_attempts": 1.5}, {"group": [1]},
    {"id": b"a"}, {"run_at": DAY}, {"metadata": {"a": None}}, {"backoff": 5}, {"payload": {"a": object()}},
])
def test_an_option_without_a_clear_meaning_is_refused_by_name(front, option):
    with pytest.raises((TypeError, ValueError), match=f"^{next(iter(option))}"):
        Client(front.url).submit("q", kind="mail", **option)
    assert not front.requests


def test_workers_and_handlers_take_durations(client, start):
    minute = timedelta(minutes=1)
    worker = Worker(client, "q", lease_seconds=minute, stop_seconds=minute)

    @worker.on("wait", timeout_seconds=minute, backoff={"first_seconds": 0.5})
    def wait(job):
        raise {"snooze": Snooze, "retry": RetryAfter}[job.id](10 * minute)

    start(worker)
    for id in ("snooze", "retry"):
        assert until_state(client.submit("q", id, "wait"), "waiting")["timeline"][-1]["seconds"] == 600
