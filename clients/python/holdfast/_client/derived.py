"""A task's options that are functions of its arguments, so that no caller can forget them."""

from collections.abc import Callable, Collection, Mapping
from typing import Any

from .._values.options import normalize, text
from .._values.signature import signature_of
from . import job_rules

_DERIVED_OPTIONS = ("group", "unique_key")


def check_task_options(options: Mapping[str, Any], parameters: Collection[str] | None) -> None:
    """Raises for an invalid value, or a function that needs an argument other than the task's `parameters`. None allows any name."""
    functions = _functions(options)
    job_rules.check_options(normalize({name: value for name, value in options.items() if name not in functions}))

    for option, function in functions.items():
        for each in signature_of(function).parameters.values():
            is_known = each.kind is not each.POSITIONAL_ONLY and (parameters is None or each.name in parameters)
            if not is_known and each.default is each.empty and each.kind not in (each.VAR_KEYWORD, each.VAR_POSITIONAL):
                raise TypeError(f"the function for {option} gets the task's arguments by name, and cannot get {each.name} "
                                f"(try: {option}=lambda tenant: tenant, for a task with the argument tenant)")


def derive(options: Mapping[str, Any], arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the options with each function replaced by its result. A function gets the arguments that it names."""
    derived = dict(options)
    for option, function in _functions(options).items():
        parameters = signature_of(function).parameters
        takes_all = any(each.kind is each.VAR_KEYWORD for each in parameters.values())
        value = function(**{name: value for name, value in arguments.items() if takes_all or name in parameters})

        if value is None or value == "":
            raise ValueError(f"the function for {option} must return a text, a number or a UUID, got {value!r}")
        derived[option] = text(value, option)
    return derived


def _functions(options: Mapping[str, Any]) -> dict[str, Callable[..., Any]]:
    return {option: options[option] for option in _DERIVED_OPTIONS if callable(options.get(option))}
