"""Detection of conflicting handlers. A job goes to the first matching handler, so a duplicate would silently never run."""

import inspect
import itertools
import os
from collections.abc import Container, Iterable, Iterator

from .handlers.handler import Handler

_VERSIONS_COMPARED = 65_536


class Routes:
    def __init__(self, handlers: list[Handler]):
        self._handlers = handlers
        # The `__spec__` of the module that defined each handler, by kind, file and function name. Each import or reload
        # has a new `__spec__`.
        self._imports: dict[tuple[str | None, str, str], object] = {}

    def add(self, handler: Handler) -> None:
        """Registers a handler.

        Raises `ValueError` if one of its versions already has a handler, unless the new handler is a catch-all or comes from a
        repeated import.
        """
        own = handler.versions
        is_repeated = self._note_import(handler)
        rivals = [other.versions for other in self._handlers if other.kind == handler.kind and _shared(own, other.versions) is not None]
        if rivals and not is_repeated and not _is_catch_all(own, rivals):
            version = _shared(own, rivals[0])
            raise ValueError(f"the kind {handler.kind} has a handler already, for version {version} (try: pass another kind=)")
        self._handlers.append(handler)

    def _note_import(self, handler: Handler) -> bool:
        """Returns whether an earlier import of the same file has already registered the function."""
        function = inspect.unwrap(getattr(handler.function, "__func__", handler.function))
        if not inspect.isfunction(function):
            return False
        spec = function.__globals__.get("__spec__")
        file = os.path.realpath(function.__code__.co_filename)
        return self._imports.setdefault((handler.kind, file, function.__qualname__), spec) is not spec


def _shared(own: Container[int], other: Container[int]) -> int | None:
    return next((version for version in itertools.chain(_listed(own), _listed(other)) if version in own and version in other), None)


def _is_catch_all(own: Container[int], rivals: list[Container[int]]) -> bool:
    covers_rivals = all(version in own for rival in rivals for version in _listed(rival))
    return covers_rivals and any(all(version not in rival for rival in rivals) for version in _listed(own))


def _listed(versions: Container[int]) -> Iterator[int]:
    # A container may be a huge range, or may support only `in`.
    candidates = itertools.islice(versions if isinstance(versions, Iterable) else itertools.count(1), _VERSIONS_COMPARED)
    return (version for version in candidates if version in versions)
