"""Records a step's failure, and rebuilds the exception from the record in every run, without unpickling anything."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from types import MemberDescriptorType
from typing import Any, NamedTuple

from . import legacy
from .classes import imported_class, name_of
from .endings import Permanent, RetryAfter, Snooze, StepFailed, Unsupported
from .output import word
from .plain import encode
from .recorded import Unfaithful, copy_of, read
from .snapshots import Reader, recorded, snapshot
from .stack import details_of

_MESSAGE_CHARACTERS_MAX = 16_384
_VALUE_BYTES_MAX = 256 * 1024
_BLAME = "_holdfast_blame"


class Blame(NamedTuple):
    """The step that an exception came from. A recorded failure also has its code, and the original exception's type and stack."""

    step: str
    code: str | None = None
    details: dict[str, str] | None = None
    keeps_message: bool = False  # Whether the message names the step already, and needs no prefix.


def blame(error: BaseException, cause: Blame | None) -> BaseException:
    vars(error)[_BLAME] = cause  # The class may be frozen.
    return error


def blame_of(error: BaseException) -> Blame | None:
    cause: Blame | None = vars(error).get(_BLAME)
    return cause


def leaves_of(error: BaseException) -> list[BaseException]:
    """Returns the members of an exception group, or else the error itself."""
    is_group = any(cls.__name__ == "BaseExceptionGroup" for cls in type(error).__mro__)
    return [leaf for member in getattr(error, "exceptions", ()) for leaf in leaves_of(member)] if is_group else [error]


def is_final(error: BaseException, is_last_attempt: bool = False) -> bool:
    """Returns whether the error ends its job. A recorded failure does, because another attempt would only raise it again."""
    if is_last_attempt and isinstance(error, Exception) and not isinstance(error, (Snooze, Unsupported)):
        return True
    return all(isinstance(leaf, Permanent) or ((cause := blame_of(leaf)) and cause.code) for leaf in leaves_of(error))


def code_of(error: Exception) -> str:
    code = getattr(error, "code", None) if isinstance(error, Permanent) else "retry_after" if isinstance(error, RetryAfter) else None
    return word(code or type(error).__name__)


def describe(error: Exception) -> dict[str, Any]:
    """Returns the failure document. Arguments and attributes that cannot be stored whole are in `snapshots`."""
    message = _text_of(error)
    is_permanent = isinstance(error, Permanent)

    attributes = dict(_attributes_of(error))
    fields = {name: value for name, value in attributes.items() if recorded(value, _VALUE_BYTES_MAX)}
    while not (stored := recorded(fields, _VALUE_BYTES_MAX)):  # Drop the largest fields until the rest fit.
        del fields[max(fields, key=lambda name: len(encode(recorded(fields[name], _VALUE_BYTES_MAX))))]

    others = {name: value for name, value in attributes.items() if name not in fields}
    if not (arguments := recorded(list(error.args), _VALUE_BYTES_MAX)):
        others["args"] = error.args

    snapshots = {}
    room = _VALUE_BYTES_MAX
    for name, value in others.items():
        snapshots[name] = snapshot(value, room)
        room -= len(encode(snapshots[name]))

    return {
        "code": code_of(error),
        "message": message,
        "permanent": is_permanent,
        "classes": [name_of(cls) for cls in type(error).__mro__ if issubclass(cls, Exception)],
        "args": arguments["value"] if arguments else [message],
        "fields": stored["value"],
        **({"snapshots": snapshots} if snapshots else {}),
        "stack": details_of(error)["stack"],
    }


def rebuild(step: str, document: Any, stop: Callable[[BaseException], None] | None = None) -> BaseException:
    """Returns an instance of the most specific class that this process has, without calling the application's constructors.

    `stop` is called with an error each time the handler uses an attribute that was not recorded.
    """
    document = copy_of(document) if isinstance(document, dict) else {}
    code = str(document.get("code", "error"))
    message = str(document.get("message", ""))
    names: list[str] = document.get("classes") or []

    arguments = [message]
    fields = {}
    with suppress(Unfaithful):
        fields = read(document.get("fields") or {})
        arguments = read(document.get("args", arguments))

    reader = Reader(step)
    # Ignore the snapshots of other languages' libraries, which have a different format.
    snapshots = document.get("snapshots", {}) if "builtins:Exception" in names else {}
    stand_ins = {name: reader.read(node, name) for name, node in snapshots.items()}
    if type(kept := stand_ins.pop("args", None)) is tuple:
        arguments = list(kept)
    fields = {**fields, **stand_ins}

    for name in names:
        imported_class(name)  # Completes a lazy import, without which the class would be missing in a new process.

    loaded = _loaded_classes(set(names))
    error = None
    # Skip the base class `Exception`, because falling back to `StepFailed` is more informative.
    for name in names[:1] + [name for name in names[1:] if name != "builtins:Exception"]:
        with suppress(Exception):
            if name in loaded:
                error = _instance(loaded[name], arguments, fields, message, reader, bool(stand_ins))
                break

    if error is None:
        error = (Permanent if document.get("permanent") else StepFailed)(code, message)
        vars(error).update({**fields, **vars(error)})

    reader.stop = stop
    details = {"error_type": _type_of(names[0]), "stack": document["stack"]} if names and document.get("stack") else None
    return blame(error, Blame(step, code, details))


def _instance(classes: list[type[Exception]], arguments: list[Any], fields: dict[str, Any], message: str, reader: Reader,
              has_stand_ins: bool) -> Exception:
    # A class defined in a function exists once per call of that function. The handler may catch any of those classes,
    # so inherit from all.
    cls = classes[0] if len(classes) == 1 else _subclass(classes)
    error = _filled(cls, arguments, fields)

    # Override the special methods that may depend on data that was not recorded.
    members: dict[str, Any] = {"__getattr__": object.__getattribute__} if hasattr(cls, "__getattr__") and not has_stand_ins else {}
    if _text_of(error) != message or reader.refusals:
        members["__str__"] = lambda _: message
    with suppress(Exception):
        repr(error)
    if reader.refusals:
        members["__repr__"] = lambda _: f"{cls.__name__}({message!r})"

    if members:
        with suppress(Exception):
            return _filled(_subclass([cls], **members), arguments, fields)
    return error


def _filled(cls: type[Exception], arguments: list[Any], fields: dict[str, Any]) -> Exception:
    error = _allocate(cls)
    object.__setattr__(error, "args", tuple(arguments))
    for name, value in fields.items():
        with suppress(AttributeError, TypeError):
            object.__setattr__(error, name, value)
    return error


def _allocate(cls: Any) -> Exception:
    built_in = next(base for base in cls.__mro__ if base.__module__ == "builtins")
    try:
        error: Exception = built_in.__new__(cls)
    except TypeError:  # An extension class must allocate its own instances. Pydantic's takes a title and a list of errors.
        error = cls.__new__(cls, cls.__name__, []) if hasattr(cls, "from_exception_data") else cls.__new__(cls)
    return error


def _subclass(bases: list[type[Exception]], **members: Any) -> type[Exception]:
    names = {"__module__": bases[0].__module__, "__qualname__": bases[0].__qualname__}
    return type(bases[0].__name__, tuple(reversed(bases)), {**names, **members, "_holdfast_rebuilt": True})


def _loaded_classes(names: set[str]) -> dict[str, list[type[Exception]]]:
    found: dict[str, list[type[Exception]]] = {}
    classes = [Exception]
    seen = set()
    for cls in classes:
        if id(cls) not in seen and "_holdfast_rebuilt" not in vars(cls):
            seen.add(id(cls))
            classes += type.__subclasses__(cls)
            if (name := name_of(cls)) in names:
                found.setdefault(name, []).append(cls)
    return found


def _attributes_of(error: Exception) -> Iterator[tuple[str, Any]]:
    for cls in type(error).__mro__[:-2]:
        for name, member in vars(cls).items():  # Slots, and fields such as `errno`. An unset field of a built-in class reads as None.
            if isinstance(member, MemberDescriptorType) and hasattr(error, name):
                if getattr(error, name) is not None or cls.__module__ != "builtins":
                    yield name, getattr(error, name)
    yield from ((name, value) for name, value in vars(error).items() if name != _BLAME)


def _text_of(error: Exception) -> str:
    try:
        return str(error)[:_MESSAGE_CHARACTERS_MAX].encode(errors="replace").decode()
    except Exception:
        return ""


def _type_of(name: str) -> str:
    module, _, qualname = name.rpartition(":")
    return qualname if module in ("", "builtins", "__main__") else f"{legacy.current_module(module, qualname)}.{qualname}"
