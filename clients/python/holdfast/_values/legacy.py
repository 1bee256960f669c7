"""The forms in which earlier releases recorded gathers and cancels, and named this library's exceptions. Stored jobs still have them."""

import string
from collections.abc import Container, Iterable, Mapping
from typing import Any

# The module under which releases up to 0.4.0 exported each exception.
_MODULES = {
    **dict.fromkeys(("BatchError", "HoldfastError", "JobFailed"), "holdfast.errors"),
    **dict.fromkeys(("Permanent", "RetryAfter", "Snooze", "StepFailed", "Unsupported", "WaitTimedOut"), "holdfast.job"),
    **dict.fromkeys(("Stopped", "Suspended"), "holdfast.job"),
}
# The symbols with which version 0.2.0 referred to the entries of a list of errors.
_SYMBOLS = string.digits + string.ascii_letters


def recorded_module(module: str, qualname: str) -> str:
    """Returns the module that a record names for a class.

    New records name the modules of 0.4.0 too, because a worker of that release resolves no others during a rolling deploy.
    """
    return _MODULES.get(qualname, module) if module == "holdfast" else module


def current_module(module: str, qualname: str) -> str:
    """Returns the module that has the class which a record or a failure report names."""
    return "holdfast" if _MODULES.get(qualname) == module else module


def failed_children(record: Any, failed_states: Container[str]) -> dict[int, tuple[Any, Any]] | None:
    """Returns the state and the error code of each failed child in a gather's record of version 0.2.0, or None for another record."""
    if "failed_bits" in record:
        return {place: (None, None) for place, bit in enumerate(f"{int(record['failed_bits'], 16):b}"[::-1]) if bit == "1"}
    if "codes" in record:  # The Rust library's format, which stores the state in place of a missing code.
        return _by_symbols(record["places"], [(code, None) if code in failed_states else (None, code) for code in record["codes"]])
    if "errors" in record:  # The Node library's format, which does the same.
        return _by_symbols(record["failed"], [(state, None if code == state else code) for state, code in record["errors"]])
    return None


def is_finished_gather(children: Iterable[Mapping[str, Any] | None], steps_and_timers: Iterable[Mapping[str, Any]]) -> bool:
    """Returns whether version 0.2.0, which recorded no outcome, has finished a gather: a step or timer began after its children ended."""
    ends = [(child or {}).get("ended") or "" for child in children]
    if not all(ends):
        return False

    last_end = max(ends)
    return any(part.get("started", "") >= last_end for part in steps_and_timers)


def _by_symbols(symbols: str, errors: list[tuple[Any, Any]]) -> dict[int, tuple[Any, Any]]:
    return {place: errors[_SYMBOLS.index(symbol)] for place, symbol in enumerate(symbols) if symbol != "."}


def is_cleanup_begun(step: Mapping[str, Any]) -> bool:
    """Returns whether version 0.4.0 recorded the step to raise a cancel in the handler. A step's own error has its own class."""
    if step["state"] != "failed" or (step.get("error") or {}).get("code") != "cancelled":
        return False
    classes = (step.get("output") or {}).get("classes")
    return not classes or classes[0] in ("Cancelled", "holdfast.job:Cancelled")


def is_interrupted(step: Mapping[str, Any]) -> bool:
    """Returns whether version 0.4.0 recorded a crash or a timeout as the step's failure. That failure passes for a permanent one."""
    return bool((step.get("error") or {}).get("code") == "step_interrupted")
