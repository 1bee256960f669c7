"""Programs that pass plain JSON keep working, however loose their annotations and registrations are."""

import enum
import functools
import importlib
import json
import runpy
import sys
from collections.abc import Mapping
from datetime import date, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from uuid import UUID

import pytest
from holdfast import Client, Worker
from shapes import Level, Order, Part, Row, Stay
from waiting import LIMIT


class Size(str, enum.Enum):  # noqa: UP042 - programs mix in `str`, which formats differently from `StrEnum`
    LARGE = "large"


LOOSE = [
    (int, "5"), (int, None), (float, 1), (str, 5), (list[int], "text"), (list[int], (1, "2")), ([int], [1]), ("the user's id", 7),
    ("NotImported", {"a": 1}), (list["NotImported"], [{}]),  # noqa: F821 - as if imported under TYPE_CHECKING
    (Row, {"id": "7", "more": 1}), (Row, {}), (str, Size.LARGE), (dict, {Size.LARGE: 1}), (Any, Stay("monday", 2)), (Stay, {"nights": 2}),
    (UUID, "order-42"), (UUID | None, ""), (datetime, 1_800_000_000), (date, "2027-10-31T12:00:00"), (timedelta, "5m"),
    (bytes, "plain text"), (Path, "s3://bucket/key"), (Part, 42), (Order, "order-42"), (Level, "HIGH"), (set[dict], [{}]),
    (dict[UUID, int], {"all": 1}), (dict[int, int], {"all": 1}), (Part | Mapping[str, Any], {"price": "1"}),
    (set[str] | list[str], ["a", "b"]),
]

HANDLERS = """
from application import worker

@worker.on("mail", output=True)
def mail(job):
    return __name__
"""


def logged(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


def test_json_that_is_not_the_form_of_its_annotation_arrives_unchanged(client, start):
    worker = Worker(client, "q")
    start(worker)
    for number, (hint, value) in enumerate(LOOSE):
        @worker.task(kind=f"show{number}", output=True)
        @logged
        def show(named: hint, **rest: hint):
            return repr([named, rest["other"]])

        data = json.loads(json.dumps(value))
        # The second job is what a library without conversions has queued.
        for job in (show.submit(value, other=value), client.submit("q", kind=show.kind, payload={"named": data, "other": data})):
            assert job.result(LIMIT) == repr([data, data]), hint


def test_a_task_takes_the_json_form_of_its_annotation():
    @Worker(Client(), "q").task
    def take(counts: dict[int, int], folder: Path, part: Part):
        pass

    assert take.new_job({"1": 2}, Size.LARGE, {"price": 1}).payload == {"counts": {"1": 2}, "folder": "large", "part": {"price": 1}}


def test_only_a_catch_all_may_follow_the_handler_of_a_version(client, start):
    worker = Worker(client, "q")
    worker.on("mail", versions=(1, 2), output=True)(lambda job: "first")
    for versions in [(1,), (1, 2), (2, 3)]:
        with pytest.raises(ValueError, match="has a handler already"):
            worker.on("mail", versions=versions)(lambda job: None)
    worker.on("mail", versions=range(2**32), output=True)(lambda job: "rest")
    start(worker)
    assert [client.submit("q", kind="mail", payload_version=version).result(LIMIT) for version in (2, 3)] == ["first", "rest"]


def test_a_module_of_handlers_may_be_imported_again(client, start, tmp_path, monkeypatch):
    worker = Worker(client, "q")
    monkeypatch.setitem(sys.modules, "application", SimpleNamespace(worker=worker))
    (tmp_path / "mail_handlers.py").write_text(HANDLERS)
    (tmp_path / "other_handlers.py").write_text(HANDLERS)
    monkeypatch.syspath_prepend(tmp_path)
    importlib.reload(importlib.import_module("mail_handlers"))
    runpy.run_path(str(tmp_path / "mail_handlers.py"), run_name="__main__")
    with pytest.raises(ValueError, match="has a handler already"):
        importlib.import_module("other_handlers")
    start(worker)
    assert client.submit("q", kind="mail").result(LIMIT) == "mail_handlers"
