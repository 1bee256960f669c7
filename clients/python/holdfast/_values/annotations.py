"""Restores Python values from JSON data, using their type annotations.

This module converts but does not validate. Data is left unchanged if its annotation is a JSON type, is unknown or cannot be resolved, or if
the data does not match the annotation. Python does not enforce annotations, so working programs have wrong ones.
"""

import ast
import base64
import dataclasses
import inspect
import json
import sys
import types
from annotationlib import Format, get_annotations
from collections import Counter, OrderedDict, abc, deque
from contextlib import suppress
from contextvars import ContextVar
from datetime import date, time, timedelta
from enum import Enum
from functools import lru_cache
from typing import Annotated, Any, ForwardRef, Literal, Union, get_args, get_origin

from .plain import TEXT_TYPES, is_model, plain
from .references import JobReference
from .sets import ordered, type_of

UNCONVERTED = (str, int, float, bool, Any, inspect.Parameter.empty, dict, list, object, None, type(None))
_QUALIFIERS = ("Required", "NotRequired", "ReadOnly", "Final")
_COLLECTIONS: dict[Any, Any] = {
    **dict.fromkeys((list, abc.Sequence, abc.MutableSequence, abc.Collection, abc.Iterable), list),
    **dict.fromkeys((set, abc.Set, abc.MutableSet), set),
    **{cls: cls for cls in (frozenset, deque, tuple)},
}
# True while a recorded value is being read, because its sets must iterate in the same order in every process.
keeps_order = ContextVar("holdfast_keeps_order", default=False)
# True while a workflow reads a recorded value, because the handler must not continue with a dict in place of a model.
rejects_mismatch = ContextVar("holdfast_rejects_mismatch", default=False)


class Mismatch(ValueError):
    """An error for data that does not match its class's fields or its enum's members.

    Another release of the application may accept the data.
    """


def restore(data: Any, hint: Any, module: str, path: str) -> Any:
    """Converts `data` to the type `hint`, whose names are resolved in `module`. `path` identifies the value in a `Mismatch`."""
    hint = resolve(hint, module)
    if data is None or hint in UNCONVERTED or isinstance(data, JobReference):
        return data

    origin = get_origin(hint) or hint
    arguments = get_args(hint)
    if origin is Union:
        return _union(data, [resolve(member, module) for member in arguments], module, path)
    if origin is Literal:
        return next((each for each in arguments if isinstance(each, Enum) and each.value == data), data)
    if not isinstance(origin, type):
        return data

    try:
        return _instance(data, origin, arguments, module, path)
    except Mismatch:
        raise
    except Exception as error:  # A constructor is application code, and may raise anything.
        if not _may_be_newer(data, origin):
            return data
        raise Mismatch(f"{path} is not a valid {origin.__name__}: {error}") from error


def annotations_of(owner: Any) -> dict[str, Any]:
    """Returns the annotations of a function or class, in which a name that is not defined is a `ForwardRef`."""
    return get_annotations(owner, format=Format.FORWARDREF)


def resolve(hint: Any, module: str) -> Any:
    """Returns the type behind a quoted annotation, an alias or a wrapper."""
    if isinstance(hint, type):
        return hint
    if isinstance(hint, str):
        # `typing.get_type_hints` fails for a whole function if one name is imported only under `TYPE_CHECKING`.
        with suppress(Exception):
            return resolve(eval(_compile(hint), vars(sys.modules[module]), {"_Union": Union}), module)
        return Any

    if isinstance(hint, ForwardRef):
        return resolve(hint.__forward_arg__, getattr(hint, "__forward_module__", None) or module)
    if type(hint).__name__ == "TypeAliasType":
        with suppress(Exception):  # The alias is evaluated only now.
            return resolve(hint.__value__, hint.__module__)
        return Any
    if hasattr(hint, "__supertype__"):  # A `NewType`.
        return resolve(hint.__supertype__, module)

    origin = get_origin(hint)
    if origin is Annotated or getattr(origin, "_name", None) in _QUALIFIERS:
        return resolve(get_args(hint)[0], module)
    return hint


class _Unions(ast.NodeTransformer):
    """Rewrites `A | B`, which a postponed annotation allows but cannot evaluate if a member is quoted."""

    def visit_BinOp(self, node: ast.BinOp) -> ast.AST:
        members = ast.Tuple([self.visit(node.left), self.visit(node.right)], ast.Load())
        return ast.Subscript(ast.Name("_Union", ast.Load()), members, ast.Load()) if isinstance(node.op, ast.BitOr) else node


@lru_cache(maxsize=4096)
def _compile(annotation: str) -> types.CodeType:
    # Only the code is cached, because a reloaded module has new classes under the same names.
    tree: ast.Expression = ast.fix_missing_locations(_Unions().visit(ast.parse(annotation, mode="eval")))
    return compile(tree, "<annotation>", "eval")


def _may_be_newer(data: Any, cls: Any) -> bool:
    if issubclass(cls, Enum):
        return any(type(member.value) is type(data) for member in cls)
    if isinstance(data, dict):
        return is_model(cls) or dataclasses.is_dataclass(cls)
    return isinstance(data, list) and hasattr(cls, "_fields")


def _union(data: Any, members: list[Any], module: str, path: str) -> Any:
    if type_of(data) in members or Any in members or (type(data) is int and float in members):
        return data

    values = []
    mismatch = None
    for member in members:
        try:
            if (value := restore(data, member, module, path)) is not data:
                if type(value) is type(data) and value == data:  # The member is a JSON type, such as `dict[str, int]`.
                    return value
                values.append(value)
            elif get_origin(member) is Literal and data in get_args(member):
                return data
        except Mismatch as error:
            mismatch = mismatch or error

    if len(values) > 1:
        # Several members may accept the data: a `datetime` also parses a date, and a model may ignore another model's
        # fields. Prefer the value that serializes back to the same data.
        return next((value for value in values if plain(value, path) == data), values[0])
    if mismatch and not values:
        raise mismatch
    return values[0] if values else data


def _instance(data: Any, cls: Any, arguments: tuple[Any, ...], module: str, path: str) -> Any:
    if cls in _COLLECTIONS:
        if not isinstance(data, list) and type_of(data) is not _COLLECTIONS[cls]:
            return data
        is_fixed = cls is tuple and len(arguments) == len(data) and ... not in arguments
        hints = arguments if is_fixed else (arguments[:1] or (Any,)) * len(data)
        members, cls = (restore(item, hints[index], module, f"{path}[{index}]") for index, item in enumerate(data)), _COLLECTIONS[cls]
        return ordered(cls, members) if cls in (set, frozenset) and keeps_order.get() else cls(members)

    if type(data) is frozendict and issubclass(cls, abc.Mapping):  # The record has restored the container, but not the classes in it.
        return frozendict(_instance(dict(data), cls, arguments, module, path))
    if not isinstance(data, (str, int, float, list, dict)):  # Middleware has already restored the value.
        return data

    if is_model(cls):
        model = cls.model_validate_json(json.dumps(data))  # A strict model accepts a UUID as a string only when it parses JSON.
        return _with_sorted_sets(model) if keeps_order.get() else model
    if issubclass(cls, Enum):
        return cls(next((member for member in cls if plain(member, path) == data), data))
    if hasattr(cls, "__dataclass_fields__"):
        return _dataclass(data, cls, path)
    if isinstance(data, list) and hasattr(cls, "_fields") and tuple in cls.__mro__:
        return cls(**_fields(cls(*data)._asdict(), cls, path))
    if isinstance(data, dict) and hasattr(cls, "__total__"):  # A `TypedDict`.
        return _fields(data, cls, path)

    if isinstance(data, dict) and issubclass(cls, abc.Mapping):
        keys, items = (*arguments, Any, Any)[:2]
        mapping = {_key(key, keys, module, path): restore(item, items, module, f"{path}.{key}") for key, item in data.items()}
        return cls(mapping) if cls in (OrderedDict, Counter, frozendict) else mapping
    return _scalar(data, cls)


def _with_sorted_sets(value: Any) -> Any:
    """Sorts the sets in a model to make their order deterministic. Pydantic builds these sets itself, which loses the recorded order."""
    cls = type(value)
    if cls in (set, frozenset):
        return ordered(cls, sorted(map(_with_sorted_sets, value), key=repr))
    if cls in (list, tuple):
        return cls(map(_with_sorted_sets, value))
    if cls in (dict, frozendict):
        return cls({key: _with_sorted_sets(item) for key, item in value.items()})
    if (is_model(cls) or dataclasses.is_dataclass(cls)) and hasattr(value, "__dict__"):
        vars(value).update(_with_sorted_sets(vars(value)))
    return value


def _scalar(data: Any, cls: Any) -> Any:
    if issubclass(cls, TEXT_TYPES):
        is_url = isinstance(data, str) and "://" in data  # A `Path` would drop a slash.
        return data if is_url or isinstance(data, (list, dict, bool)) else cls(str(data))
    if issubclass(cls, (date, time)):
        return cls.fromisoformat(data)
    if issubclass(cls, timedelta):
        return cls(seconds=data)
    if issubclass(cls, (bytes, bytearray)):
        return cls(base64.b64decode(data, validate=True))
    return data


def _key(key: Any, hint: Any, module: str, path: str) -> Any:
    hint = resolve(hint, module)
    path = f"a key of {path}"
    if hint in (str, Any):
        return key

    if (restored := restore(key, hint, module, path)) is not key or not isinstance(key, str):
        return restored
    with suppress(json.JSONDecodeError):  # The key may be a number in quotes, such as an `IntEnum`'s.
        if isinstance(number := json.loads(key), (int, float)) and json.dumps(number) == key:
            restored = restore(number, hint, module, path)
            if restored is not number or hint in (int, float, bool):
                return restored
    return key


def _dataclass(data: Any, cls: Any, path: str) -> Any:
    if not isinstance(data, dict):
        raise TypeError("expected an object")

    values = _fields(data, cls, path)
    later = {field.name: values.pop(field.name) for field in dataclasses.fields(cls) if not field.init and field.name in values}
    instance = cls(**values)
    for name, value in later.items():
        object.__setattr__(instance, name, value)  # The class may be frozen.
    return instance


def _fields(data: dict[str, Any], cls: Any, path: str) -> dict[str, Any]:
    hints = {name: (hint, base.__module__) for base in cls.__mro__[::-1] for name, hint in annotations_of(base).items()}
    return {name: restore(item, *hints.get(name, (Any, "")), f"{path}.{name}") for name, item in data.items()}
