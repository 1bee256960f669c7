"""The type and stack trace of an error, as included in a failure report."""

import os
import traceback

STACK_BYTES_MAX = 4096
_FRAMES_MAX = 64
_CAUSES_MAX = 3
_LIBRARY = os.path.dirname(os.path.dirname(__file__)) + os.sep


class ChildTraceback(Exception):
    """The `__cause__` of an exception from a child process. The message is the child's stack frames."""

    def __init__(self, frames: str, details: dict[str, str]):
        super().__init__(frames)
        self.details = details


def details_of(error: BaseException) -> dict[str, str]:
    """Returns `error_type` and `stack`. The error and its causes share the size limit, and each keeps its innermost frames."""
    if isinstance(error.__cause__, ChildTraceback):
        return error.__cause__.details

    chain = [error]
    while len(chain) <= _CAUSES_MAX and (cause := _cause_of(chain[0])) is not None:
        chain.insert(0, cause)

    stack = b""
    for index, each in enumerate(chain):
        head = b"\nWhich led to:\n" if index else b"Traceback (most recent call last):\n"
        room = (STACK_BYTES_MAX - len(stack)) // (len(chain) - index) - len(head)
        body = f"{frames_of(each)}{_type_of(each)}: {message_of(each)}\n".encode(errors="replace")
        if len(body) > room:
            cut = b"  ...\n"
            body = cut + body[len(cut) - room:].partition(b"\n")[2]
        stack += head + body

    return {"error_type": _type_of(error), "stack": stack.decode()}


def frames_of(error: BaseException) -> str:
    """Formats the stack frames, without the error's message, which may quote the payload.

    Omits this library's frames if there are others.
    """
    if isinstance(error.__cause__, ChildTraceback):
        return str(error.__cause__)
    frames = traceback.extract_tb(error.__traceback__, -_FRAMES_MAX)
    return "".join(traceback.format_list([frame for frame in frames if not frame.filename.startswith(_LIBRARY)] or frames))


def message_of(error: object) -> str:
    try:
        return shorten(error)
    except Exception:  # An exception's own `__str__` may fail.
        return ""


def shorten(text: object) -> str:
    """Truncates a message to the 256 bytes that the server stores."""
    return str(text).encode(errors="replace")[:256].decode(errors="ignore")


def _type_of(error: BaseException) -> str:
    cls = type(error)
    return cls.__name__ if cls.__module__ in ("builtins", "__main__", "__mp_main__") else f"{cls.__module__}.{cls.__qualname__}"


def _cause_of(error: BaseException) -> BaseException | None:
    members = getattr(error, "exceptions", None)
    # Unlike `isinstance`, this excludes a `StandIn`.
    if isinstance(members, tuple) and members and issubclass(type(members[0]), BaseException):
        first: BaseException = members[0]  # An exception group's own frames only show where its tasks were awaited.
        return first
    return error.__cause__ if error.__suppress_context__ else error.__context__
