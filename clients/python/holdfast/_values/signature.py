"""A task's parameters: the conversion of a call's arguments to a payload, and back.

The submitter restores each argument just as the worker will, so a value that would arrive changed is rejected before submission.
"""

import dataclasses
import inspect
from annotationlib import Format
from collections import deque
from collections.abc import Callable, Mapping
from datetime import datetime, time
from functools import cached_property, partial
from types import FunctionType
from typing import Any

from .annotations import UNCONVERTED, Mismatch, annotations_of, rejects_mismatch, resolve, restore
from .endings import Unsupported
from .plain import SCALARS, fields_of, is_model, plain
from .recorded import Annotation, unchanged


class Signature:
    def __init__(self, function: Callable[..., Any]):
        self._signature = signature_of(function)
        self._module: str = getattr(inspect.unwrap(function), "__module__", "")
        parameters = self._signature.parameters.values()
        if any(each.kind in (each.POSITIONAL_ONLY, each.VAR_POSITIONAL) for each in parameters):
            raise TypeError("a task's arguments are sent by name, so it cannot have *args or positional-only parameters")
        self._rest = next((each.name for each in parameters if each.kind is each.VAR_KEYWORD), "")
        self._required = {each.name for each in parameters if each.default is each.empty} - {self._rest}
        # A declaration without a body may write `...` for a default that only its implementation knows.
        self.defaults = {each.name: each.default for each in parameters if each.default is not each.empty and each.default is not ...}

    @property
    def names(self) -> list[str] | None:
        """The names of the parameters, or None if any name is accepted."""
        return None if self._rest else list(self._signature.parameters)

    def check_implementation(self, function: Callable[..., Any]) -> None:
        """Raises `TypeError` unless `function` accepts every call that fits this signature."""
        other = signature_of(function)
        try:
            other.bind(**dict.fromkeys(self._signature.parameters.keys() - {self._rest}))
            other.bind(**dict.fromkeys(self._required | self.defaults.keys()))
        except TypeError as error:
            raise TypeError(f"the function must take the task's arguments by name: {error}") from None

    def bind(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        """Returns the arguments of a call by name."""
        arguments = dict(self._signature.bind(*args, **kwargs).arguments)
        arguments.update(arguments.pop(self._rest, {}))
        return arguments

    def encode(self, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Returns the payload. Raises `TypeError` or `ValueError` for an argument that would not arrive unchanged."""
        payload = {}
        for name, value in arguments.items():
            path = f"the argument {name}"
            hint = self._hint(name)
            payload[name] = plain(value, path)
            _require_same(value, restore(payload[name], hint, self._module, path), path)
        return payload

    def check(self, payload: Any) -> Any:
        """Checks the payload's argument names and returns the payload.

        A mismatch raises `Unsupported`, because another release may accept the names.
        """
        if not isinstance(payload, (dict, type(None))):
            raise TypeError("the payload of a task is an object with its arguments")

        names = (payload or {}).keys()
        if not self._rest and (unknown := names - self._hints.keys()):
            raise Unsupported(f"this worker's task has no argument {min(unknown)}")
        if missing := self._required - names:
            raise Unsupported(f"this worker's task needs the argument {min(missing)}")
        return payload

    def decode(self, payload: dict[str, Any]) -> dict[str, Any]:
        if not self._converts:
            return payload
        try:
            return {name: restore(data, self._hint(name), self._module, f"the argument {name}") for name, data in payload.items()}
        except Mismatch as error:  # Another release may have added a field to a dataclass, or a member to an enum.
            raise Unsupported(str(error)) from error

    def decode_output(self, output: Any) -> Any:
        return _restore_output(output, self._signature.return_annotation, self._module)

    def _hint(self, name: str) -> Any:
        return self._hints.get(name if name in self._hints else self._rest, Any)

    @cached_property
    def _hints(self) -> dict[str, Any]:
        # Annotations are resolved at the first use, since they may name a class that is defined below the task.
        return {name: resolve(each.annotation, self._module) for name, each in self._signature.parameters.items()}

    @cached_property
    def _converts(self) -> bool:
        return any(hint not in UNCONVERTED for hint in self._hints.values())


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """Returns a function's signature, in which a name that is not defined yet is a `ForwardRef`."""
    return inspect.signature(function, annotation_format=Format.FORWARDREF)


def return_annotation(function: Callable[..., Any]) -> Annotation:
    """Returns a function that restores a result according to the return annotation of `function`."""
    while isinstance(function, partial):
        function = function.func
    if type(function) is FunctionType and not vars(function):  # Fast path: `inspect.signature` costs more than an empty step.
        hint = annotations_of(function).get("return", Any)
    else:
        try:
            hint = signature_of(function).return_annotation
        except (TypeError, ValueError):  # Some built-in functions have no signature.
            hint = Any

    if hint in UNCONVERTED:
        return unchanged
    return partial(_restore_output, hint=hint, module=getattr(inspect.unwrap(function), "__module__", ""))


def has_plain_result(function: Callable[..., Any]) -> bool:
    """Returns whether `function` is an undecorated function whose return annotation converts nothing."""
    return type(function) is FunctionType and not vars(function) and annotations_of(function).get("return", Any) in UNCONVERTED


def _restore_output(output: Any, hint: Any, module: str) -> Any:
    try:
        return restore(output, hint, module, "the output")
    except Mismatch:
        if rejects_mismatch.get():
            raise
        return output  # The work is done, so a wrong annotation must not withhold the output from the caller.


def _require_same(sent: Any, arrived: Any, path: str) -> None:
    if sent is arrived:
        return
    if isinstance(sent, Mapping) and isinstance(arrived, Mapping) and len(sent) == len(arrived):
        for (key, item), (arrived_key, arrived_item) in zip(sent.items(), arrived.items(), strict=False):
            if not (isinstance(key, str) and isinstance(arrived_key, (int, float))):  # JSON writes a numeric key as a string.
                _require_same(key, arrived_key, f"a key of {path}")
            _require_same(item, arrived_item, f"{path}.{key}")
    elif isinstance(sent, (list, tuple, deque)) and isinstance(arrived, (list, tuple, deque)) and len(sent) == len(arrived):
        for index, (item, arrived_item) in enumerate(zip(sent, arrived, strict=False)):
            _require_same(item, arrived_item, f"{path}[{index}]")
    elif type(sent) is type(arrived) and is_model(type(sent)):
        _require_same(dict(iter(sent)), dict(iter(arrived)), path)
    elif type(sent) is type(arrived) and dataclasses.is_dataclass(sent):
        _require_same(fields_of(sent), fields_of(arrived), path)
    elif not _is_equivalent(sent, arrived):
        name = type(sent).__name__
        change = "with another value" if type(sent) is type(arrived) else f"as {type(arrived).__name__}"
        raise TypeError(f"{path} has the type {name}, but would arrive {change} "
                        "(try: annotate it with its exact type, which the task's module must import at run time)")


def _is_equivalent(sent: Any, arrived: Any) -> bool:
    if isinstance(sent, (datetime, time)):
        # In the hour that a clock change repeats, times in different zones never compare equal.
        return isinstance(arrived, (datetime, time)) and sent.isoformat() == arrived.isoformat()
    if isinstance(sent, (str, int, float, list, tuple, dict)) and type(arrived) not in (*SCALARS, type(sent), bytes, bytearray):
        return True  # The caller has passed the JSON form of the annotated type, such as a UUID's text.
    return bool(sent == arrived)
