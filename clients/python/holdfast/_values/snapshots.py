"""Snapshots of exception attributes that cannot be stored whole, and the stand-ins that the handler receives instead.

A snapshot holds the object's plain public data. Any other use of the stand-in stops the run, because a default value could send the handler
down a different branch. Properties are never evaluated, because a property may read from a connection.
"""

import inspect
from collections.abc import Callable, Iterator
from contextlib import suppress
from enum import Enum
from types import MemberDescriptorType
from typing import Any, NoReturn

from .classes import imported_class, name_of
from .endings import Permanent
from .output import checked_output
from .plain import encode
from .recorded import read, record

SNAPSHOT_BYTES_MAX = 32 * 1024
_LEAF_BYTES_MAX = 4096
_DEPTH_MAX = 3
_NODES_MAX = 1000
_NAMES_MAX = 200
_OPERATIONS = ("call len iter next reversed contains getitem setitem delitem enter exit aenter aexit aiter await int float index bytes "
               "fspath hash lt le gt ge neg abs add radd sub rsub mul rmul truediv rtruediv and rand or ror").split()

Snapshot = dict[str, Any]


def recorded(value: Any, bytes_max: int) -> Snapshot | None:
    """Returns the snapshot of a value that can be stored whole, or None for any other value."""
    if type(value) is StandIn:
        return None
    try:
        return {"value": checked_output(value, lambda value: record(value, lambda data: data), bytes_max=bytes_max)}
    except Exception:  # An attribute may be any object of the application.
        return None


def snapshot(value: Any, bytes_max: int) -> Snapshot:
    """Returns the deepest snapshot that fits in `bytes_max`, or else an empty snapshot, whose stand-in rejects every use."""
    for depth in range(_DEPTH_MAX, -1, -1):
        with suppress(Exception):  # Includes the `StopIteration` raised when the node budget runs out.
            if len(encode(node := _node(value, depth, iter(range(_NODES_MAX))))) <= min(bytes_max, SNAPSHOT_BYTES_MAX):
                return node
    return {}


def _node(value: Any, depth: int, budget: Iterator[int]) -> Snapshot:
    next(budget)
    cls = type(value)
    if cls is StandIn:
        return dict(value._holdfast_node)
    if leaf := recorded(value, _LEAF_BYTES_MAX):
        return leaf

    if depth and cls in (list, tuple):
        return {cls.__name__: [_node(item, depth - 1, budget) for item in value]}
    if depth and cls is dict and all(type(key) is str for key in value):
        return {"dict": {key: _node(item, depth - 1, budget) for key, item in value.items()}}

    node: Snapshot = {"class": name_of(cls)}
    if isinstance(value, Enum):
        return {**node, "member": value.name, "fields": {"name": {"value": value.name}, "value": _node(value.value, 0, budget)}}

    with suppress(Exception):
        node["truth"] = bool(value)
    with suppress(Exception):  # Never store a `repr`: the `repr` of a request's headers contains credentials.
        if inspect.getattr_static(cls, "__str__") is not object.__str__:
            node["text"] = str(value)[:_LEAF_BYTES_MAX]

    if depth:
        names = [name for name in dir(value) if not name.startswith("__")]
        node["fields"] = {name: _node(item, depth - 1, budget) for name, item in _data_of(value, names)}
        if len(names) <= _NAMES_MAX and not hasattr(cls, "__getattr__"):
            node["omitted"] = [name for name in names if name not in node["fields"]]
    return node


def _data_of(value: Any, names: list[str]) -> Iterator[tuple[str, Any]]:
    for name in [name for name in names if not name.startswith("_")][:_NAMES_MAX]:
        with suppress(AttributeError):
            item = inspect.getattr_static(value, name)
            if isinstance(item, MemberDescriptorType):
                yield name, getattr(value, name)
            elif not (callable(item) or hasattr(type(item), "__get__")):
                yield name, item


class Reader:
    """A factory for the stand-ins of one failure. Until `stop` is set, an invalid use is counted and raises, but does not stop the run."""

    def __init__(self, step: str):
        self._step = step
        self.refusals = 0
        self.stop: Callable[[BaseException], None] | None = None

    def read(self, node: Snapshot, path: str) -> Any:
        with suppress(ValueError, LookupError, TypeError):  # This process may lack a type, or an enum's member.
            if "value" in node:
                return read(node["value"])
            if "member" in node:
                return _class_of(node)[node["member"]]

        if "dict" in node:
            return {key: self.read(item, f"{path}[{key!r}]") for key, item in node["dict"].items()}
        for cls in (list, tuple):
            if cls.__name__ in node:
                return cls(self.read(item, f"{path}[{index}]") for index, item in enumerate(node[cls.__name__]))
        return StandIn(node, path, self)

    def refuse(self, path: str) -> NoReturn:
        self.refusals += 1
        error = Permanent("invalid_output", f"step {self._step}: the attribute {path} of its error was not recorded "
                                            "(try: catch the error in the step, and raise one with plain data)")
        if self.stop:
            self.stop(error)
        raise error


class StandIn:
    def __init__(self, node: Snapshot, path: str, reader: Reader):
        vars(self).update({name: reader.read(item, f"{path}.{name}") for name, item in node.get("fields", {}).items()})
        self._holdfast_node = node
        self._holdfast_path = path
        self._holdfast_reader = reader

    def __getattribute__(self, name: str) -> Any:
        if name == "__class__":  # `isinstance` reads this attribute.
            return _class_of(self._holdfast_node) or StandIn
        return object.__getattribute__(self, name)

    def __getattr__(self, name: str) -> Any:
        # Tracebacks and debuggers probe for names with underscores.
        if name.startswith(("__", "_holdfast_")) or name not in self._holdfast_node.get("omitted", () if name[:1] == "_" else (name,)):
            raise AttributeError(f"the recorded object has no attribute {name!r}")
        self._holdfast_reader.refuse(f"{self._holdfast_path}.{name}")

    def __bool__(self) -> bool:
        return bool(self._holdfast_node["truth"] if "truth" in self._holdfast_node else _refuse(self))

    def __eq__(self, other: object) -> bool:
        return other is self or (other is not None and bool(_refuse(self)))

    def __repr__(self) -> str:
        return f"<recorded {self._holdfast_node.get('class', 'object').rpartition(':')[2]}>"

    def __str__(self) -> str:
        return str(self._holdfast_node.get("text", repr(self)))

    def __format__(self, _: str) -> str:
        return str(self)


def _refuse(self: StandIn, *_: Any, **__: Any) -> Any:
    self._holdfast_reader.refuse(self._holdfast_path)


for _operation in _OPERATIONS:
    setattr(StandIn, f"__{_operation}__", _refuse)


def _class_of(node: Snapshot) -> Any:
    """Returns the class if the program has imported its module, or None."""
    return imported_class(node.get("class", ""))
