"""Converts Python values to plain JSON data, without type tags, so that any language can read it. `annotations` converts back."""

import base64
import dataclasses
import ipaddress
import json
import math
import sys
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from pathlib import PurePath
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

# Types whose constructors parse the output of `str`.
TEXT_TYPES = (UUID, Decimal, Fraction, PurePath, ZoneInfo, ipaddress.IPv4Address, ipaddress.IPv6Address, ipaddress.IPv4Network,
              ipaddress.IPv6Network)
SCALARS = frozenset({str, int, bool, type(None)})
_ENCODER = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False)
_PYDANTIC_MASK = '"**********"'


def plain(value: object, name: str) -> Any:
    """Returns a copy as JSON data.

    Raises `TypeError` or `ValueError` for a part that has no JSON form, with a path that starts at `name`.
    """
    try:
        return _plain(value, name)
    except RecursionError:
        raise ValueError(f"{name} contains itself, or is nested too deeply") from None


def exact_json(value: object, name: str) -> Any:
    """Returns a copy of a signal's or a message's value, which has no annotation to restore it.

    Like `plain`, but also raises `TypeError` for a part that is not equal to its JSON. Only a container may change its type.
    """
    return deferred_exact_json(value, name)()


def deferred_exact_json(value: object, name: str) -> Callable[[], Any]:
    """Copies `value` now, and returns a function that returns the copy or raises the `TypeError` that `exact_json` adds.

    A workflow calls the function inside the call's step, so that a call that an older library has recorded is not rejected.
    """
    data = plain(value, name)
    change = next(_changes(value, data, name), None)

    def checked() -> Any:
        if change:
            raise TypeError(f"{change} (try: convert it to a str, int, float, list or dict before you send it, and back in the receiver)")
        return data

    return checked


def encode(value: object) -> bytes:
    return _ENCODER.encode(value).encode(errors="backslashreplace")  # A lone surrogate becomes its JSON escape.


def is_model(cls: type) -> bool:
    """Returns whether `cls` is a pydantic 2 model. Never imports pydantic, because an application with models has already done so."""
    pydantic = sys.modules.get("pydantic")
    return pydantic is not None and hasattr(cls, "model_dump") and issubclass(cls, pydantic.BaseModel)


def fields_of(instance: Any) -> dict[str, Any]:
    return {field.name: getattr(instance, field.name) for field in dataclasses.fields(instance)}


def _plain(value: Any, path: str) -> Any:
    if type(value) in SCALARS:
        return value
    if isinstance(value, (dict, Mapping)):
        return _object(value, path)
    if isinstance(value, Enum):
        return _plain(value.value, path)
    if isinstance(value, (list, tuple, deque)):
        return [item if type(item) in SCALARS else _plain(item, f"{path}[{index}]") for index, item in enumerate(value)]
    if isinstance(value, float):
        if not math.isfinite(value):
            raise ValueError(f"{path} is {value}, which JSON does not have (try: None)")
        return float(value)
    if isinstance(value, (str, int)):
        return json.loads(json.dumps(value))  # A subclass may override `__str__`.
    if isinstance(value, (set, frozenset)):
        # A set's order differs between processes, and a repeated submission must have the same payload.
        items = _plain(list(value), path)
        return sorted(items, key=None if all(isinstance(item, (int, float)) for item in items) else str)
    if isinstance(value, TEXT_TYPES):
        return str(value)
    if isinstance(value, (date, time)):
        return value.isoformat()
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    if is_model(type(value)):
        return _plain(_dump(value, path), path)
    if dataclasses.is_dataclass(type(value)):
        return _object(fields_of(value), path)
    raise TypeError(f"{path} has the type {type(value).__name__}, which has no JSON form (try: pass its id, or a dict of its data)")


def _object(mapping: Mapping[Any, Any], path: str) -> dict[str, Any]:
    data = {}
    for key, item in mapping.items():
        name = key if type(key) is str else _key(key, path)
        data[name] = item if type(item) in SCALARS else _plain(item, f"{path}.{name}")
    if len(data) < len(mapping):
        raise ValueError(f'{path} has keys that are the same in JSON, such as 1 and "1"')
    return data


def _key(key: object, path: str) -> str:
    data = _plain(key, f"a key of {path}")
    if isinstance(data, (list, dict)):
        raise TypeError(f"a key of {path} has the type {type(key).__name__}, and JSON's keys are text (try: a list of pairs)")
    return data if isinstance(data, str) else json.dumps(data)


def _changes(value: object, data: Any, path: str) -> Iterator[str]:
    """Describes each key and member of `value` that is not equal to its counterpart in the JSON `data`."""
    if isinstance(value, Mapping) and isinstance(data, dict):
        for (key, item), name in zip(value.items(), data, strict=True):
            yield from _changes(key, name, f"a key of {path}")
            yield from _changes(item, data[name], f"{path}.{name}")
    elif isinstance(value, (list, tuple, deque)) and isinstance(data, list):
        for index, item in enumerate(value):
            yield from _changes(item, data[index], f"{path}[{index}]")
    elif value != data:
        yield f"{path} has the type {type(value).__name__}, but would be read as {type(data).__name__}"


def _dump(model: Any, path: str) -> Any:
    try:
        by_alias, by_name = (model.model_dump(mode="json", round_trip=True, by_alias=choice) for choice in (True, False))
    except ValueError as error:
        raise TypeError(f"{path} has no JSON form: {error}") from error
    # A model reads a field by its `alias`, but not by its `serialization_alias`.
    data = by_name if by_alias != by_name and not _reads_back(model, by_alias) and _reads_back(model, by_name) else by_alias
    if _PYDANTIC_MASK in json.dumps(data) and not _reads_back(model, data):
        raise TypeError(f"{path} has a secret field, which would arrive as asterisks (try: let the handler look the secret up)")
    return data


def _reads_back(model: Any, data: object) -> bool:
    try:
        return bool(model.model_validate_json(json.dumps(data)) == model)
    except ValueError:
        return False
