"""What a workflow records of Python's values, exceptions and transactions. `run_twice` gives each run only the stored JSON."""

import asyncio
import errno
import importlib
import io
import json
import logging
import pickle
import subprocess
import sys
import threading
import traceback
from collections import OrderedDict, deque
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from pathlib import Path
from typing import NamedTuple
from urllib.error import HTTPError
from uuid import UUID
from zoneinfo import ZoneInfo

import psycopg2.errors
import pydantic
import pytest
import sqlalchemy
from holdfast import Client, HoldfastError, NewJob, Permanent, StepFailed, WaitTimedOut, Worker, current_job, run_twice
from holdfast._replay import gather_record
from holdfast._values import failures, lazy_imports, recorded
from holdfast._values.signature import Signature
from sqlalchemy import orm, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from waiting import LIMIT

BERLIN = ZoneInfo("Europe/Berlin")


class Size(Enum):
    LARGE = "large"


class Point(NamedTuple):
    x: int
    y: Decimal


@dataclass(frozen=True)
class Booking:
    at: datetime
    sizes: tuple[Size, ...]
    extras: dict


class Invoice(pydantic.BaseModel):
    total: Decimal


def through_a_step(value, annotation=None):
    def code(key):
        return value

    code.__annotations__ = {"return": annotation} if annotation else {}
    return run_twice(lambda job: job.steps.run("price", code), workflow=True)


STANDARD_VALUES = [
    None, True, 1.0, -0.0, float("nan"), float("-inf"), 2**70, "é", Decimal("20.50"), Fraction(1, 3), UUID(int=5), b"\x00\xff",
    bytearray(b"a"), date(2030, 5, 17), time(12, 30), timedelta(days=2, microseconds=1), datetime(2030, 5, 17, 12), Path("/a/b"),
    datetime(2030, 5, 17, tzinfo=UTC), datetime(2030, 10, 27, 2, 30, tzinfo=BERLIN, fold=1), (1, (2, [3])), {1}, deque([()]),
    frozenset({(Decimal(1),)}), {1: "a", "1": "b", (2,): {UUID(int=1): b""}}, {"$holdfast": 1, "value": 2, "types": []},
    frozendict(a=Decimal(1), b=frozendict()), {frozendict({1: (2,)}): 3},
]


@pytest.mark.parametrize("value", STANDARD_VALUES, ids=repr)
def test_a_result_of_a_standard_type_needs_no_annotation(value):
    assert repr(through_a_step(value)) == repr(value)
    assert repr(through_a_step({"inner": [value]})) == repr({"inner": [value]})


@pytest.mark.parametrize(("value", "annotation"), [
    (Size.LARGE, Size),
    ([Point(1, Decimal(2))], list[Point]),
    (Invoice(total=Decimal("1.10")), Invoice),
    (Booking(datetime(2030, 5, 17, tzinfo=BERLIN), (Size.LARGE,), {1: Decimal(2)}), Booking),
    (frozendict(a=Size.LARGE), frozendict[str, Size]),
    (frozendict(a=(Size.LARGE, Decimal(1))), Mapping[str, tuple[Size, object]]),
    ({"a": 1}, frozendict[str, int]),
    (str(UUID(int=5)), UUID),
    (20, Decimal),
], ids=repr)
def test_an_annotation_restores_a_class_and_changes_nothing_else(value, annotation):
    assert repr(through_a_step(value, annotation)) == repr(value)


@pytest.mark.parametrize("value", [
    [Size.LARGE],
    Point(1, Decimal(2)),
    {"invoice": Invoice(total=Decimal("1.10"))},
    frozendict(invoice=Invoice(total=Decimal("1.10"))),
    Booking(datetime(2030, 5, 17, tzinfo=BERLIN), (Size.LARGE,), {1: Decimal(2)}),
], ids=repr)
def test_a_loaded_class_is_restored_without_an_annotation(value):
    assert repr(through_a_step(value)) == repr(value)


def test_a_class_that_is_no_longer_loaded_is_an_error():
    document = {"$holdfast": 1, "value": {"total": "1"}, "types": [[[], "class:billing:Invoice"]]}
    with pytest.raises(recorded.Unfaithful, match="billing:Invoice.*not loaded"):
        recorded.read(document, reading=recorded.Reading(has_classes=True))


def test_a_signal_cannot_name_a_class():
    document = {"$holdfast": 1, "value": {"total": "1"}, "types": [[[], f"class:{__name__}:Invoice"]]}
    with pytest.raises(Permanent, match="does not know"):
        run_twice(lambda job: job.steps.signal("paid"), signals={"paid": document}, workflow=True)


class Patch(pydantic.BaseModel):
    name: str = ""
    email: str | None = None


@pytest.mark.parametrize("annotation", [None, list[Patch]])
def test_a_model_keeps_which_of_its_fields_were_set(annotation):
    patches = through_a_step([Patch(name="Ada"), Patch(email=None)], annotation)
    assert [patch.model_dump(exclude_unset=True) for patch in patches] == [{"name": "Ada"}, {"email": None}]


def test_a_model_in_a_frozendict_keeps_which_of_its_fields_were_set():
    assert through_a_step(frozendict(ada=Patch(name="Ada")))["ada"].model_fields_set == {"name"}


@pytest.mark.parametrize("is_annotated", [False, True])
def test_a_result_that_no_longer_fits_its_model_stops_the_job(client, monkeypatch, is_annotated):
    worker, refunds = Worker(client, "q"), []

    def deploy(**fields):
        monkeypatch.setitem(globals(), "Quote", pydantic.create_model("Quote", __module__=__name__, price=(int, ...), **fields))

    @worker.workflow
    def order():
        def quote(key):
            return globals()["Quote"](price=20)

        quote.__annotations__ = {"return": globals()["Quote"]} if is_annotated else {}
        try:
            current_job().steps.run("quote", quote)
            current_job().steps.signal("paid")
        except Exception:
            current_job().steps.run("refund", refunds.append)

    deploy()
    job = order.submit()
    worker.drain()
    deploy(currency=(str, ...))
    job.signal("paid")
    worker.drain()

    error = client.job("q", job.id, payload=True)["error"]
    assert (error["code"], refunds) == ("invalid_output", [])
    assert "quote" in error["message"] and "currency" in error["message"], error


@pytest.mark.parametrize(("value", "message"), [
    ({"a": [object()]}, r"the result.a\[0\] has the type object"),
    (OrderedDict(a=1), "the result has the type OrderedDict"),
    (deque([1], maxlen=1), "the result has the type deque, and would be read with another value"),
])
def test_a_result_that_would_change_is_refused_whatever_the_handler_catches(value, message):
    def handler(job):
        try:
            job.steps.run("price", lambda key: value)
        except Exception:
            return "went on"

    with pytest.raises(Permanent, match=f"step price: {message}") as raised:
        run_twice(handler, workflow=True)
    assert raised.value.code == "invalid_output"


USERS = ["flo", "ada", "ed", "bo", "di", "cy", "hal", "gus"]


class Team(pydantic.BaseModel):
    users: set[str]


@pytest.mark.parametrize("cls", [set, frozenset])
def test_a_recorded_set_keeps_its_order_and_serves_as_a_set(cls):
    users = recorded.read({"$holdfast": 1, "value": list(USERS), "types": [[[], cls.__name__]]})
    assert isinstance(users, cls) and users == set(USERS)
    for same in (users, users.copy(), pickle.loads(pickle.dumps(users)), users & set(USERS), through_a_step(users),
                 through_a_step(users, cls[str])):
        assert list(same) == USERS
    assert list(users | {"z", "y"}) == [*USERS, "y", "z"] and list(cls({"z"}) | users) == ["z", *USERS]
    assert list(users - {"flo"}) == USERS[1:] and list(users ^ {"flo", "z"}) == [*USERS[1:], "z"]

    def mail(to):
        pass

    mail.__annotations__ = {"to": cls[str]}
    assert Signature(mail).encode({"to": users}) == {"to": sorted(USERS)}
    assert type(through_a_step(cls({1, 2}))) is cls


def test_a_recorded_set_keeps_its_order_as_it_changes_and_in_a_model():
    users = recorded.read({"$holdfast": 1, "value": list(USERS), "types": [[[], "set"]]})
    users.add("al")
    users -= {"ada"}
    assert (users.pop(), list(users), len(users)) == ("flo", [*USERS[2:], "al"], 7)
    assert list(through_a_step(through_a_step(Team(users=USERS), Team), Team).users) == sorted(USERS)


def test_a_set_in_the_frozendict_of_a_model_is_sorted():
    class Club(pydantic.BaseModel):
        teams: frozendict[str, set[str]]

    assert list(through_a_step(Club(teams=frozendict(red=set(USERS))), Club).teams["red"]) == sorted(USERS)


def test_a_frozendict_is_recorded_as_an_object_or_as_a_map():
    assert recorded.record(frozendict(a=1), recorded.unchanged) == {"$holdfast": 1, "value": {"a": 1}, "types": [[[], "frozendict"]]}
    assert recorded.record(frozendict({1: 2}), recorded.unchanged)["types"] == [[[], "map"], [[], "frozendict"]]


def test_records_have_the_form_that_other_libraries_read():
    document = {"$holdfast": 1, "value": {"a": [["20", 1]]}, "types": [[["a", 0, 0], "decimal"], [["a"], "map"]]}
    assert recorded.record({"a": {Decimal(20): 1}}, lambda data: data) == document
    from_node = {"$holdfast": 1, "value": [None, "2030-05-17T12:00:00.000Z"], "types": [[[0], "undefined"], [[1], "datetime"]]}
    assert recorded.read(from_node) == [None, datetime(2030, 5, 17, 12, tzinfo=UTC)]
    with pytest.raises(recorded.Unfaithful, match="regexp"):
        recorded.read({"$holdfast": 1, "value": "a", "types": [[[], "regexp"]]})
    assert gather_record.digest_of(NewJob("k", {"b": 1.0, "a": "é"})) == gather_record.digest_of(NewJob("k", {"a": "é", "b": 1}))


@pytest.mark.parametrize(("record", "failure"), [
    ({"failed": [{"state": "quarantined", "code": "bad", "places": [1]}]}, ("quarantined", "bad")),
    ({"failed_bits": "2"}, (None, None)),
    ({"failed": ".0", "errors": [["cancelled", "cancelled"]]}, ("cancelled", None)),
    ({"places": ".0", "codes": ["bad"]}, (None, "bad")),
])
def test_each_earlier_record_of_failed_children_is_read(record, failure):
    assert gather_record.unpack(record) == {1: failure}


class ShippingError(Exception):
    def __init__(self, carrier, *, fee, connection=None):
        super().__init__(carrier)
        self.fee, self.connection = fee, connection

    def __str__(self):
        return f"{self.args[0]} over {type(self.connection).__name__}"


class Declined(Permanent):
    pass


def caught_in_each_run(error):
    """Returns what the handler caught in its runs, and how often the step's code ran."""
    caught, runs = [], []

    def ship(key):
        runs.append(key)
        raise error

    def handler(job):
        try:
            job.steps.run("ship", ship)
        except Exception as raised:
            caught.append(raised)
        job.steps.sleep("rest", 60)

    run_twice(handler, workflow=True)
    assert len(caught) == 3 and error not in caught
    return caught, len(runs)


def test_a_last_failure_is_raised_in_every_run_with_its_class_and_attributes():
    caught, runs = caught_in_each_run(ShippingError("post", fee=Decimal(3), connection=object()))
    assert runs == 10 + 1
    for error in caught:
        assert isinstance(error, ShippingError) and repr(error.connection) == "<recorded object>"
        assert (error.args, error.fee, str(error)) == (("post",), Decimal(3), "post over object")


@pytest.mark.parametrize("error", [
    Declined("declined", "no funds"), KeyError((1, 2)), FileNotFoundError(errno.ENOENT, "gone", "a.txt"),
    json.JSONDecodeError("bad", "{", 1),
], ids=repr)
def test_a_rebuilt_exception_reads_as_the_original(error):
    def reading(error):
        return type(error), error.args, str(error), [getattr(error, name, None) for name in ("code", "errno", "filename", "pos")]

    assert [reading(each) for each in caught_in_each_run(error)[0]] == [reading(error)] * 3


class Response:
    def __init__(self):
        self.status_code, self.size, self.content = 402, Size.LARGE, b"x" * 300_000
        self.history = [self]

    def __bool__(self):
        return False

    def json(self):
        return {}


class PaymentError(Exception):
    def __init__(self, response):
        super().__init__("declined", response)
        self.response = response

    def __repr__(self):
        return f"PaymentError({self.response.json()})"


def test_a_failure_keeps_the_plain_data_of_an_object_and_can_be_printed(caplog):
    def pay(key):
        raise PaymentError(Response())

    def handler(job):
        try:
            job.steps.run("pay", pay)
        except PaymentError as error:
            response = error.response
            logging.getLogger("shop").exception("%s %r %s %r", error, error, response, response)
            assert "declined" in traceback.format_exc() and isinstance(response, Response)
            return response.status_code, response.size is Size.LARGE, bool(response), hasattr(response, "absent"), error.args[1].status_code

    assert run_twice(handler, workflow=True) == (402, True, False, False, 402)
    assert "<recorded Response>" in caplog.text


@pytest.mark.parametrize(("use", "path"), [
    (lambda response: response.json(), "response.json"),
    (lambda response: getattr(response, "json", None), "response.json"),
    (lambda response: b"card" in response.content, "response.content"),
])
def test_a_use_of_what_a_failure_did_not_keep_stops_the_run_whatever_the_handler_catches(use, path):
    def pay(key):
        raise PaymentError(Response())

    def handler(job):
        try:
            job.steps.run("pay", pay)
        except PaymentError as error:
            try:
                return use(error.response)
            except Exception:
                return "went on"

    with pytest.raises(Permanent, match=f"step pay: the attribute {path} of its error was not recorded"):
        run_twice(handler, workflow=True)


def test_a_failure_with_nested_errors_can_be_the_context_of_another():
    original = KeyError("id")
    original.exceptions = (ValueError("inner"),)
    error = RuntimeError("outer")
    error.__context__ = caught_in_each_run(original)[0][-1]
    assert str(error.__context__.exceptions[0]) == "inner"
    assert "KeyError: 'id'" in failures.describe(error)["stack"]


def invalid_invoice():
    with pytest.raises(pydantic.ValidationError) as raised:
        Invoice(total="many")
    return raised.value


@pytest.mark.parametrize("error", [
    invalid_invoice(), psycopg2.errors.UniqueViolation("taken"), HTTPError("http://carrier.test", 503, "busy", {}, io.BytesIO()),
    sqlalchemy.exc.IntegrityError("insert", {}, KeyError("id")), subprocess.CalledProcessError(2, ["ship"]),
], ids=lambda error: type(error).__name__)
def test_the_exceptions_of_other_libraries_keep_their_class_and_message(error):
    for each in caught_in_each_run(error)[0]:
        assert isinstance(each, type(error)) and (str(each), getattr(each, "code", None)) == (str(error), getattr(error, "code", None))
        assert not hasattr(each, "absent")


def test_a_class_that_each_run_defines_anew_is_caught():
    def handler(job):
        class Local(Permanent):
            pass

        def fail(key):
            raise Local("local")

        try:
            job.steps.run("fail", fail)
        except Local:
            return "caught"

    assert run_twice(handler, workflow=True) == "caught"


@pytest.mark.parametrize(("document", "cls"), [
    ({"classes": ["gone:Error", "builtins:LookupError", "builtins:Exception"]}, LookupError),
    ({"classes": ["gone:Error", "builtins:Exception"]}, StepFailed),
    ({"classes": ["Declined", "Permanent", "Error"], "permanent": True}, Permanent),
    ({}, StepFailed),
])
def test_a_failure_of_an_unknown_class_becomes_the_nearest_known(document, cls):
    error = failures.rebuild("ship", {"code": "bad", "message": "why", **document})
    assert (type(error), str(error), failures.blame_of(error).code) == (cls, "why", "bad")


@pytest.mark.parametrize(("error", "names"), [
    (WaitTimedOut("late"), ["holdfast.job:WaitTimedOut", "holdfast.job:Permanent"]),
    (HoldfastError(404, "not_found", "no such job"), ["holdfast.errors:HoldfastError"]),
])
def test_the_librarys_exceptions_are_recorded_and_read_under_their_released_names(error, names):
    document = failures.describe(error)
    assert document["classes"] == [*names, "builtins:Exception"]

    rebuilt = failures.rebuild("ship", document)
    assert type(rebuilt) is type(error)
    assert failures.blame_of(rebuilt).details["error_type"] == f"holdfast.{type(error).__name__}"


def test_a_stand_in_for_an_exception_of_the_library_has_its_class():
    document = failures.describe(ShippingError("post", fee=1, connection=HoldfastError(0, "no_answer", "refused")))
    assert document["snapshots"]["connection"]["class"] == "holdfast.errors:HoldfastError"
    assert isinstance(failures.rebuild("ship", document).connection, HoldfastError)


BILLING = """
from dataclasses import dataclass
from enum import Enum

class Declined(Exception): pass
class Reason(Enum): STOLEN = 1

@dataclass
class Order:
    id: int
"""


@pytest.fixture
def load_application(tmp_path, monkeypatch):
    """Writes modules next to `lz_shop.billing`, and imports `lz_app`. A folder `site-packages` is on the path too."""
    monkeypatch.setattr(lazy_imports, "_handler_packages", set())

    def load(sources):
        for name, source in {"lz_shop/__init__": "", "lz_shop/billing": BILLING, **sources}.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / f"{name}.py").write_text(source)
        monkeypatch.syspath_prepend(tmp_path)
        monkeypatch.syspath_prepend(tmp_path / "site-packages")
        return importlib.import_module("lz_app")

    yield load

    for cls in vars(sys.modules.get("lz_shop.billing", object)).values():
        if isinstance(cls, type) and cls.__module__.startswith("lz_"):
            cls.__module__ = "unloaded"  # A class stays among the subclasses of its base until it is collected.
    for name in [name for name in sys.modules if name.startswith("lz_")]:
        del sys.modules[name]
    sys.lazy_modules.difference_update([name for name in sys.lazy_modules if name.startswith("lz_")])


def class_of_result(name="lz_shop.billing:Order"):
    document = {"$holdfast": 1, "value": {"id": 7}, "types": [[[], f"class:{name}"]]}
    return type(recorded.read(document, reading=recorded.Reading(has_classes=True)))


def class_of_failure(name="lz_shop.billing:Declined"):
    return type(failures.rebuild("charge", {"code": "Declined", "message": "no", "classes": [name, "builtins:Exception"]}))


def class_of_attribute():
    snapshots = {"reason": {"class": "lz_shop.billing:Reason", "member": "STOLEN"}}
    return type(failures.rebuild("charge", {"classes": ["builtins:Exception"], "snapshots": snapshots}).reason)


LAZY_IMPORTS = {
    "module": {"lz_app": "lazy import lz_shop.billing"},
    "alias": {"lz_app": "lazy import lz_shop.billing as billing"},
    "names": {"lz_app": "lazy from lz_shop.billing import Declined, Order"},
    "submodule": {"lz_app": "lazy from lz_shop import billing"},
    "__lazy_modules__": {"lz_app": "__lazy_modules__ = ['lz_shop.billing']\nimport lz_shop.billing"},
    "eager export": {"lz_app": "lazy import lz_shop", "lz_shop/__init__": "from .billing import Order"},
    "lazy export": {"lz_app": "lazy import lz_shop", "lz_shop/__init__": "lazy from .billing import Order"},
    "sibling": {"lz_app": "lazy import lz_shop.api", "lz_shop/api": "from .billing import Order"},
    "other package": {"lz_app": "lazy from lz_pay import charge", "lz_pay": "from lz_shop.billing import Order as charge"},
    "rebound package": {"lz_app": "lazy import lz_pay.api.v1\nlazy import lz_pay.other", "lz_pay/api/v1": "import lz_shop.billing"},
    "after a broken import": {"lz_app": "lazy import lz_absent\nlazy import lz_pay", "lz_pay": "lazy import lz_shop.billing"},
}


@pytest.mark.parametrize("read_class", [class_of_result, class_of_failure, class_of_attribute])
@pytest.mark.parametrize("sources", LAZY_IMPORTS.values(), ids=LAZY_IMPORTS)
def test_a_lazily_imported_class_is_restored_before_its_first_use(load_application, sources, read_class):
    load_application(sources)
    assert "lz_shop.billing" not in sys.modules
    assert read_class().__module__ == "lz_shop.billing"


def test_a_class_is_restored_under_the_name_of_the_package_that_exports_it_lazily(load_application):
    renamed = BILLING + "Declined.__module__ = 'lz_shop'"
    load_application({"lz_app": "import lz_shop", "lz_shop/__init__": "lazy from .billing import Declined", "lz_shop/billing": renamed})
    assert class_of_failure("lz_shop:Declined").__name__ == "Declined"


def test_restoring_a_class_keeps_an_export_that_has_the_name_of_its_module(load_application):
    application = load_application({"lz_app": "import lz_shop", "lz_shop/__init__": "lazy from .billing import Order as billing"})
    assert class_of_result() is application.lz_shop.billing


def test_the_lazy_imports_of_an_installed_package_count_once_it_has_a_handler(load_application):
    source = "lazy import lz_pay\ndef order(): pass"
    application = load_application({"site-packages/lz_app": source, "lz_pay": "import lz_shop.billing"})
    assert class_of_failure() is StepFailed

    Worker(Client(), "q").workflow(application.order)
    assert class_of_failure().__name__ == "Declined"


@pytest.mark.parametrize("sources", [
    {"lz_app": ""},
    {"lz_app": "lazy import lz_shop"},
    {"lz_app": "lazy from lz_shop import api", "lz_shop/api": ""},
    {"lz_app": "import lz_shop", "lz_shop/__init__": "def __getattr__(name): import lz_shop.billing"},
], ids=lambda sources: sources["lz_app"])
def test_a_record_imports_no_module_that_the_application_has_not_named(load_application, sources):
    load_application(sources)
    assert class_of_failure() is StepFailed
    assert class_of_failure("lz_shop:billing.Declined") is StepFailed
    with pytest.raises(recorded.Unfaithful, match="not loaded"):
        class_of_result()
    assert "lz_shop.billing" not in sys.modules


def test_a_class_that_is_found_leaves_the_other_imports_lazy(load_application):
    load_application({"lz_app": "lazy import lz_heavy\nlazy import lz_shop.billing", "lz_heavy": ""})
    assert class_of_failure().__name__ == "Declined"
    assert "lz_heavy" not in sys.modules


def test_a_class_is_restored_while_another_thread_is_importing_its_module(load_application):
    slow = "import lz_app\nlz_app.began.set()\nlz_app.was_read.wait(0.1)\n" + BILLING
    application = load_application({"lz_app": "lazy from lz_shop.billing import Declined", "lz_shop/billing": slow})
    application.began, application.was_read = threading.Event(), threading.Event()

    with ThreadPoolExecutor() as pool:
        declined = pool.submit(lambda: application.Declined)
        assert application.began.wait(LIMIT)
        restored = class_of_failure()
        application.was_read.set()
    assert restored is declined.result()


class Base(orm.DeclarativeBase):
    pass


class Account(Base):
    __tablename__ = "accounts"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    balance: orm.Mapped[int]


DEBIT = text("update accounts set balance = balance - 10")


@pytest.fixture
def engine(tmp_path):
    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/bank.db")
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session, session.begin():
        session.add(Account(id=1, balance=100))
    yield engine
    engine.dispose()


def in_a_session(engine, steps):
    with orm.Session(engine) as session, session.begin():
        session.execute(DEBIT)
        steps.sleep("rest", 60)


def in_a_connection(engine, steps):
    with engine.begin() as connection:
        connection.execute(DEBIT)
        steps.sleep("rest", 60)


def with_unflushed_changes(engine, steps):
    with orm.Session(engine) as session:
        account = session.get(Account, 1)
        account.balance -= 10
        steps.signal("rest")


@pytest.mark.parametrize("transfer", [in_a_session, in_a_connection, with_unflushed_changes])
def test_a_wait_inside_a_transaction_of_sqlalchemy_is_refused(engine, transfer):
    with pytest.raises(Permanent, match="rest is inside a transaction") as raised:
        run_twice(lambda job: transfer(engine, job.steps), workflow=True)
    assert raised.value.code == "step_in_transaction"


def test_a_workflow_refuses_a_step_inside_an_async_transaction(engine):
    async def transfer(job):
        database = create_async_engine(str(engine.url).replace("sqlite", "sqlite+aiosqlite", 1))
        try:
            async with AsyncSession(database) as session, session.begin():
                await asyncio.gather(job.steps.run_async("debit", lambda key: session.execute(DEBIT)))
        finally:
            await database.dispose()

    with pytest.raises(Permanent, match="debit is inside a transaction"):
        run_twice(transfer, workflow=True)


def test_a_session_may_read_around_steps_that_commit_their_writes(engine):
    worker = Worker(Client(), "q")

    @worker.workflow
    def transfer(commits):
        def debit(key):
            session.execute(text("update accounts set balance = 90"))
            if commits:
                session.commit()

        with orm.Session(engine) as session:
            account = session.get(Account, 1)
            steps = current_job().steps
            steps.run("debit", debit)
            balance = account.balance
            steps.sleep("rest", 60)
            return balance

    with pytest.raises(Permanent, match="step debit: a transaction of SQLAlchemy was left open"):
        run_twice(transfer, {"commits": False})
    assert run_twice(transfer, {"commits": True}) == 90


LAZY_SQLALCHEMY = """
lazy import sqlalchemy
from holdfast import run_twice

def handler(job):
    with sqlalchemy.create_engine("sqlite://").begin() as connection:
        connection.execute(sqlalchemy.text("create table orders (id int)"))
        job.steps.run("charge", lambda key: print("charged"))

run_twice(handler, workflow=True)
"""


def test_a_transaction_is_noticed_although_sqlalchemy_is_imported_lazily():
    result = subprocess.run([sys.executable, "-c", LAZY_SQLALCHEMY], capture_output=True, text=True, timeout=LIMIT)
    assert "inside a transaction of SQLAlchemy" in result.stderr
    assert result.stdout == ""
