"""The handler of a task, which turns a job's payload into the arguments of a function."""

import functools
import importlib
from collections.abc import Callable
from typing import Any

from ..._client.async_client import AsyncClient
from ..._replay.job import Job
from ..._values.references import HandleMaker, JobReference
from ..._values.signature import Signature

# A function's module and qualified name. A child process gets only those.
_Name = tuple[str, str]

# The maker of recorded handles for each function that implements a task.
_handle_makers: dict[_Name, HandleMaker] = {}


class TaskHandler:
    """Calls a function with the arguments in a job's payload. The signature of `declaration` converts the arguments and the output."""

    def __init__(self, function: Callable[..., Any], declaration: Callable[..., Any], make_handle: HandleMaker):
        self._function = function
        self._names = _name_of(function), _name_of(declaration)
        self.make_handle = make_handle
        self.signature = Signature(declaration)
        self.decode_output = self.signature.decode_output
        self._defaults = {} if declaration is function else self.signature.defaults
        # A child process must be able to import both functions, which is checked by this name.
        self.__qualname__ = " ".join(name for _, name in self._names)
        _handle_makers[self._names[0]] = make_handle

    def __call__(self, job: Job) -> Any:
        return self._function(**{**self._defaults, **self.signature.decode(job.payload or {})})

    def __reduce__(self) -> tuple[Any, ...]:
        # A decorated function cannot be pickled, because its name in the module refers to the `Task`.
        return _import_handler, self._names


def _name_of(function: Callable[..., Any]) -> _Name:
    return getattr(function, "__module__", ""), getattr(function, "__qualname__", "<unnamed>")


@functools.cache
def _import_handler(function: _Name, declaration: _Name) -> TaskHandler:
    return TaskHandler(_import(*function), _import(*declaration), _handle_makers.get(function, _handle_from_environment))


def _import(module: str, name: str) -> Any:
    return functools.reduce(getattr, name.split("."), importlib.import_module(module))


def _handle_from_environment(record: dict[str, Any]) -> JobReference:
    return AsyncClient()._make_handle(record)
