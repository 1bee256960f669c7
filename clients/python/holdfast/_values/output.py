"""Conversion of outputs and error codes to the forms that the server accepts."""

import re
from collections.abc import Callable
from typing import Any

from .endings import Permanent
from .plain import encode, plain
from .recorded import Unfaithful

OUTPUT_BYTES_MAX = 1 << 20


def checked_output(value: object, convert: Callable[[Any], Any] | None = None, code_if_large: str = "invalid_output",
                   bytes_max: int = OUTPUT_BYTES_MAX) -> Any:
    """Returns a copy of `value` as JSON data, using `convert` if given.

    Raises `Permanent` for an invalid value, which a retry would not fix.
    """
    try:
        output = convert(value) if convert else plain(value, "output")
        data = encode(output)
    except Unfaithful as error:
        raise Permanent("invalid_output", str(error)) from error
    except (TypeError, ValueError, RecursionError) as error:
        raise Permanent("invalid_output", f"the output is not JSON: {error}") from error

    if len(data) > bytes_max:
        raise Permanent(code_if_large, f"the output has {len(data)} bytes, and the limit is {bytes_max}; return a link to it")
    return output


def word(text: object) -> str:
    return re.sub(r"[^A-Za-z0-9._-]", "_", str(text)).strip(".")[:64] or "error"
