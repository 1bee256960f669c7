"""The class of the tasks of `django.tasks` that use Holdfast's backend."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from django.utils.module_loading import import_string

from .._values.options import Duration, Name
from .._worker.handlers.handler import Hook
from ._framework import base


@dataclass(frozen=True, slots=True, kw_only=True)
class HoldfastTask(base.Task):
    """A task with the further options that `@task(...)` passes on. They mean the same as for `Worker.task`."""

    group: Name | Callable[..., Name] | None = None
    expires_seconds: Duration | None = None
    on_failure: Hook | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        # The options may be lambdas, which cannot be pickled, so they come from the task's definition.
        return _load, (self.module_path, {name: getattr(self, name) for name in ("priority", "queue_name", "run_after", "backend")})


def _load(path: str, changes: dict[str, Any]) -> Any:
    return import_string(path).using(**changes)
