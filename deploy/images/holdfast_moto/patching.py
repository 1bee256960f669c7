"""Replaces parts of moto, and records those that a version of moto no longer has in the expected form."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Any

# One line for each part that could not be replaced. The launcher does not start unless this is empty.
missing: list[str] = []


def replace(owner: Any, name: str, replacement: Any) -> None:
    """Replaces a function, method or property by one of the same kind, with the same parameters."""
    original = inspect.getattr_static(owner, name, None)
    if original is None:
        missing.append(f"{path(owner)}.{name} does not exist")
    elif form(original) != form(replacement):
        missing.append(f"{path(owner)}.{name} is {form(original)}, not {form(replacement)}")
    else:
        setattr(owner, name, replacement)


def original(owner: Any, name: str) -> Callable[..., Any]:
    """Returns moto's own function for a replacement to call. If it is gone, `replace` reports that."""
    function: Callable[..., Any] = getattr(owner, name, lambda: None)
    return function


def require(owner: Any, *names: str) -> None:
    """Checks for functions that are called or overridden, but not replaced."""
    missing.extend(f"{path(owner)}.{name} does not exist" for name in names if not hasattr(owner, name))


def path(owner: Any) -> str:
    return f"{owner.__module__}.{owner.__name__}" if inspect.isclass(owner) else str(owner.__name__)


def form(member: Any) -> str:
    if isinstance(member, property):
        return "a property"
    if isinstance(member, staticmethod):
        return f"static and {form(member.__func__)}"
    if callable(member):
        return f"a function of ({', '.join(inspect.signature(member).parameters)})"
    return f"a {type(member).__name__}"
