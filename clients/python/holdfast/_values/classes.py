"""Application classes in a recorded value: the lookup of a class by its name, and the unset fields of pydantic models."""

import dataclasses
from collections import deque
from collections.abc import Iterator
from enum import Enum
from typing import Any

from . import lazy_imports, legacy
from .plain import fields_of, is_model

Path = tuple[Any, ...]


def name_of(cls: type) -> str:
    """Returns the name of a class in a record."""
    # A child process imports the main module under another name.
    module = "__main__" if cls.__module__ == "__mp_main__" else cls.__module__
    return f"{legacy.recorded_module(module, cls.__qualname__)}:{cls.__qualname__}"


def is_named_tuple(cls: type) -> bool:
    return issubclass(cls, tuple) and hasattr(cls, "_fields")


def is_restorable(cls: type) -> bool:
    """Returns whether a record may name the class. A record can therefore call no constructor but that of a data class."""
    return is_model(cls) or dataclasses.is_dataclass(cls) or issubclass(cls, Enum) or is_named_tuple(cls)


def imported_class(name: str) -> type | None:
    """Returns the class that `name_of` calls `name`, if the program has imported its module, eagerly or lazily."""
    module, _, qualname = name.partition(":")
    found = lazy_imports.lookup(legacy.current_module(module, qualname), qualname) if qualname else None
    return found if isinstance(found, type) else None


def loaded_class(name: str) -> type:
    """Returns the restorable class that `name_of` calls `name`. Raises `LookupError` if the program has not imported the class."""
    found = imported_class(name)
    if found is None:  # The class is generic, or is defined in a function. The latest definition wins.
        qualname = name.partition(":")[2]
        found = {name_of(cls): cls for cls in _all_classes() if cls.__qualname__ == qualname}.get(name)
    if found is None or not is_restorable(found):
        raise LookupError("the class is not loaded (try: import it at the top of the handler's module)")
    return found


def unset_fields(value: Any) -> list[list[Any]]:
    """Returns `[PATH, NAMES]` for each model in `value` that has fields which were never set."""
    unset = ((path, [name for name in type(model).model_fields if name not in model.model_fields_set]) for path, model in _models(value))
    return [[list(path), names] for path, names in unset if names]


def restore_unset_fields(value: Any, unset: list[list[Any]]) -> None:
    """Marks the fields that `unset_fields` has listed as unset. Those fields keep their recorded values."""
    names = {tuple(path): each for path, each in unset}
    for path, model in _models(value):
        model.model_fields_set.difference_update(names.get(path, ()))


def _models(value: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    cls = type(value)
    members: Any = ()
    if is_model(cls):
        yield path, value
        members = vars(value).items()
    elif dataclasses.is_dataclass(cls):
        members = fields_of(value).items()
    elif isinstance(value, (dict, frozendict, list, tuple, deque)):
        members = enumerate(value.values() if isinstance(value, (dict, frozendict)) else value)

    for step, member in members:
        yield from _models(member, (*path, step))


def _all_classes() -> list[type]:
    classes: list[type] = [object]
    seen: set[int] = set()
    for cls in classes:
        subclasses: list[type] = type.__subclasses__(cls)
        new = [each for each in subclasses if id(each) not in seen]
        seen.update(map(id, new))
        classes += new
    return classes
