"""Extraction of the offending field from an error message. An error has no member that names the field."""

import re

from .errors import HoldfastError

# The pattern matches only at the start, because the rest of a message may quote user-supplied names and values.
_REFUSED = re.compile(r"(\w+) (?:has|must be) ")


def refused_field(error: HoldfastError) -> str | None:
    """Returns the top-level field whose value is invalid or too large."""
    found = _REFUSED.match(error.message)
    return found[1] if found and error.code in ("invalid", "too_large") else None
