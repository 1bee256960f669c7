"""The recorded format of a workflow's results, which all client libraries read.

A value that JSON represents exactly is stored unchanged. Any other value is stored as `{"$holdfast": 1, "value": JSON, "types": [[PATH,
NAME]...]}`, with inner paths first. An application class is named in the record only if no annotation restores the value.
"""

import dataclasses
import math
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from fractions import Fraction
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

from .annotations import Mismatch, keeps_order, rejects_mismatch, restore
from .classes import is_named_tuple, is_restorable, loaded_class, name_of, restore_unset_fields, unset_fields
from .plain import fields_of, is_model, plain
from .references import HandleMaker, JobReference, without_client
from .sets import ordered, type_of

MARK = "$holdfast"
# Type name, at the empty path, that tells the reader to apply its annotation to the whole value.
_ANNOTATED = "annotated"
# Start of a type name that continues with the name of an application class.
_CLASS = "class:"
_EXACT_INTEGER_MAX = 2**53 - 1
_FLOATS = {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity", "-0.0": "-0"}
_TEXTS: dict[type, str] = {Decimal: "decimal", date: "date", time: "time", timedelta: "duration", UUID: "uuid", bytes: "bytes",
                           bytearray: "bytearray", Fraction: "fraction", type(Path()): "path"}
_LISTS: dict[type, str] = {tuple: "tuple", set: "set", frozenset: "frozenset", deque: "deque"}

# A function that restores JSON data according to a type annotation.
Annotation = Callable[[Any], Any]


class Unfaithful(ValueError):
    """An error for a value that would not be read back as it was written. The message names the path and the type."""


class Reading(NamedTuple):
    """The options of a reader."""

    # Whether the document may name application classes. False for a signal or a message, which any sender can write.
    has_classes: bool = False
    is_strict: bool = False  # Whether data that does not match the annotated class is an error.
    make_handle: HandleMaker = without_client


BASIC = Reading()


def unchanged(data: Any) -> Any:
    """Returns `data`. This is the annotation of a value that JSON restores by itself."""
    return data


def record(value: Any, annotation: Annotation, prefers_plain: bool = False, names_classes: bool = False) -> Any:
    """Returns a document that `read` converts back to an equal value of the same type.

    With `prefers_plain`, omits the `$holdfast` wrapper where possible. With `names_classes`, a class needs no annotation.
    """
    if value is None or type(value) in (str, bool) or (type(value) is int and abs(value) <= _EXACT_INTEGER_MAX):
        if annotation is unchanged or _is_unchanged(value, annotation, not prefers_plain):
            return value

    reading = Reading(has_classes=True, is_strict=not prefers_plain)
    difference = None
    try:
        for document in _forms(value, prefers_plain, names_classes):
            try:
                difference = _difference(value, read(copy_of(document), annotation, reading), "the result")
            except Unfaithful as error:
                difference = difference or str(error)
            if not difference:
                return document
    except RecursionError:
        difference = "the result contains itself, or is nested too deeply"
    except (TypeError, ValueError, OverflowError) as error:
        difference = difference or str(error)
    raise Unfaithful(difference)


def read(document: Any, annotation: Annotation = unchanged, reading: Reading = BASIC) -> Any:
    """Returns the value that `document` represents, and may modify `document`. Raises `Unfaithful` if the value cannot be restored."""
    if annotation is unchanged and not _is_wrapped(document):
        return document

    order = keeps_order.set(True)
    strictness = rejects_mismatch.set(reading.is_strict)
    try:
        return _read(document, annotation, reading)
    except Mismatch as error:
        raise Unfaithful(str(error)) from error
    finally:
        rejects_mismatch.reset(strictness)
        keeps_order.reset(order)


def _is_unchanged(value: Any, annotation: Annotation, is_strict: bool) -> bool:
    try:
        return read(value, annotation, Reading(is_strict=is_strict)) is value
    except Unfaithful:
        return False


def _read(document: Any, annotation: Annotation, reading: Reading) -> Any:
    if not _is_wrapped(document):
        return annotation(document)

    holder = [document["value"]]
    for path, name in document["types"]:
        if not (convert := annotation if name == _ANNOTATED else _reader_of(name, reading)):
            raise Unfaithful(f"it has a value of the type {name}, which this library does not know")
        try:
            parent = holder
            place = 0
            for step in path:
                parent, place = parent[place], step
            parent[place] = convert(parent[place])
        except Mismatch:
            raise
        except (TypeError, ValueError, LookupError, ArithmeticError) as error:
            raise Unfaithful(f"its {name} at {list(path)} cannot be read: {error}") from error

    if reading.has_classes and document.get("unset"):
        restore_unset_fields(holder[0], document["unset"])
    return holder[0]


def _reader_of(name: str, reading: Reading) -> Callable[[Any], Any] | None:
    if name == "job":
        return reading.make_handle
    if name.startswith(_CLASS) and reading.has_classes:
        return lambda data: _parser(loaded_class(name.removeprefix(_CLASS)))(data)
    return _READERS.get(name)


def copy_of(data: Any) -> Any:
    """Copies the lists and dicts of JSON data."""
    if type(data) is dict:
        return {key: copy_of(item) for key, item in data.items()}
    return [copy_of(item) for item in data] if type(data) is list else data


def _is_wrapped(document: Any) -> bool:
    if not (isinstance(document, dict) and document.get(MARK) == 1 and "value" in document and isinstance(document.get("types"), list)):
        return False
    return all(isinstance(each, list) and [type(item) for item in each] == [list, str] for each in document["types"])


def _forms(value: Any, prefers_plain: bool, names_classes: bool) -> Iterator[Any]:
    """Yields the documents to try, the most widely readable first."""
    writer = _Writer(names_classes=False)
    data = writer.write(value, [])
    unset = {"unset": fields} if writer.has_classes and (fields := unset_fields(value)) else {}

    if prefers_plain or not unset:
        yield from _plain_forms(value, data, writer, prefers_plain)
    yield {MARK: 1, "value": data, "types": writer.types + ([[[], _ANNOTATED]] if writer.has_classes else []), **unset}

    if writer.has_classes and names_classes:
        writer = _Writer(names_classes=True)
        yield {MARK: 1, "value": writer.write(value, []), "types": writer.types, **unset}


def _plain_forms(value: Any, data: Any, writer: _Writer, prefers_plain: bool) -> list[Any]:
    if not writer.types and not (isinstance(data, dict) and MARK in data):
        return [data]
    try:
        return [plain(value, "the result")] if writer.types and (writer.has_classes or prefers_plain) else []
    except (TypeError, ValueError):
        return []


class _Writer:
    def __init__(self, names_classes: bool) -> None:
        self.types: list[list[Any]] = []
        self.has_classes = False
        self._names_classes = names_classes

    def write(self, value: Any, path: list[Any]) -> Any:
        cls = type_of(value)
        if value is None or cls is str or cls is bool:
            return value
        if cls is int:
            return value if abs(value) <= _EXACT_INTEGER_MAX else self._named(str(value), path, "bigint")
        if cls is float:
            return value if value and math.isfinite(value) or repr(value) == "0.0" else self._named(_FLOATS[repr(value)], path, "float")
        if cls is list or cls in _LISTS:
            items = [self.write(item, [*path, index]) for index, item in enumerate(value)]
            return items if cls is list else self._named(items, path, _LISTS[cls])
        if cls is dict and all(type(key) is str for key in value):
            return {key: self.write(item, [*path, key]) for key, item in value.items()}
        if cls is dict:
            return self._named(self.write([list(pair) for pair in value.items()], path), path, "map")
        if cls is frozendict:
            return self._named(self.write(dict(value), path), path, "frozendict")
        if cls is datetime:
            zone = value.tzinfo.key if isinstance(value.tzinfo, ZoneInfo) else None
            return self._named(value.isoformat() + (f"[{zone}]" if zone else ""), path, "datetime")
        if cls in _TEXTS:
            return self._named(plain(value, ""), path, _TEXTS[cls])
        if isinstance(value, JobReference):
            return self._named(value._to_record(), path, "job")

        self.has_classes = True
        data = self._instance(value, path)
        return self._named(data, path, _CLASS + name_of(cls)) if self._names_classes and is_restorable(cls) else data

    def _instance(self, value: Any, path: list[Any]) -> Any:
        if dataclasses.is_dataclass(type(value)):
            return self.write(fields_of(value), path)
        if self._names_classes and is_named_tuple(type(value)):
            return self.write(list(value), path)
        return plain(value, "the result" + "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path))

    def _named(self, data: Any, path: list[Any], name: str) -> Any:
        self.types.append([path, name])
        return data


def _difference(value: Any, other: Any, path: str) -> str | None:
    """Describes the first difference between the written `value` and the `other` value that was read back, or returns None."""
    if isinstance(value, JobReference) and isinstance(other, JobReference):
        return None

    cls = type_of(value)
    if cls is not type_of(other):
        return (f"{path} has the type {cls.__name__}, but would be read as {type_of(other).__name__} "
                "(try: give the function a return annotation with the exact type, which its module must import at run time)")

    if dataclasses.is_dataclass(cls):
        value, other = fields_of(value), fields_of(other)
    if isinstance(value, Mapping) and len(value) == len(other):
        places = (_difference(key, other_key, f"a key of {path}") or _difference(item, other_item, f"{path}.{key}")
                  for (key, item), (other_key, other_item) in zip(value.items(), other.items(), strict=False))
    elif isinstance(value, (list, tuple, deque)) and len(value) == len(other) and getattr(value, "maxlen", None) is None:
        places = (_difference(item, other[index], f"{path}[{index}]") for index, item in enumerate(value))
    else:
        return None if _is_same(value, other) else f"{path} has the type {cls.__name__}, and would be read with another value"
    return next(filter(None, places), None)


def _is_same(value: Any, other: Any) -> bool:
    if isinstance(value, (float, Decimal)):
        return repr(value) == repr(other)
    if isinstance(value, datetime):
        # Compare winter and summer offsets too, so that dates computed from this one also match.
        offsets = [[each.replace(month=month, day=1).utcoffset() for month in (1, 7)] for each in (value, other)]
        return value.isoformat() == other.isoformat() and offsets[0] == offsets[1]
    if isinstance(value, (set, frozenset)):
        return {(type_of(item), item) for item in value} == {(type_of(item), item) for item in other}
    if is_model(type(value)):
        return dict(iter(value)) == dict(iter(other))  # `==` also compares private attributes, and which fields were set.
    return not isinstance(value, deque) and bool(value == other)


def _parser(cls: type) -> Callable[[Any], Any]:
    def parse(data: Any) -> Any:
        if not isinstance(value := restore(data, cls, "", "the value"), cls):
            raise ValueError(f"not a {cls.__name__}")
        return value

    return parse


def _datetime(text: str) -> datetime:
    text, _, zone = text.rstrip("]").partition("[")
    moment: datetime = _parser(datetime)(text)
    if not zone:
        return moment
    # Use `replace`, because `astimezone` would shift a time that a clock change skips.
    local = moment.replace(tzinfo=ZoneInfo(zone))
    return local if local.utcoffset() == moment.utcoffset() else local.replace(fold=1)


_READERS: dict[str, Callable[[Any], Any]] = {
    **{name: _parser(cls) for cls, name in _TEXTS.items()},
    **{name: partial(ordered, cls) if cls in (set, frozenset) else cls for cls, name in _LISTS.items()},
    "path": Path,
    "datetime": _datetime,
    "map": dict,
    "frozendict": frozendict,
    "bigint": int,
    "float": float,
    "undefined": lambda _: None,
}
