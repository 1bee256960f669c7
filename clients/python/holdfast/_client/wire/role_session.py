"""A role session and its renewal. Renewals run on a background thread, so that no call waits while the session is valid."""

import logging
import math
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import NamedTuple

from ..errors import HoldfastError
from . import sts
from .credentials import Key, Role

log = logging.getLogger("holdfast")

# A session is renewed this long before it expires, or a third of its lifetime before if that is shorter.
MARGIN_SECONDS = 300
INTERVAL_SECONDS_MIN = 1
PAUSE_SECONDS_MAX = 30

Post = Callable[[bytes], sts.Reply]

# Keyed by process id, because a forked child lacks its parent's renewal thread, and may inherit a lock that the thread
# held.
_sessions: dict[tuple[int, str, Role], RoleSession] = {}


def session_of(endpoint: str, role: Role) -> RoleSession:
    """Returns the session shared by all clients in this process, so that creating a client per web request does not call STS."""
    name = os.getpid(), endpoint, role
    return _sessions.get(name) or _sessions.setdefault(name, RoleSession(role))


class _Grant(NamedTuple):
    key: Key
    # Wall-clock times, because the wall clock keeps running while the machine is suspended.
    renew_at: float
    expires_at: float


class RoleSession:
    def __init__(self, role: Role):
        self._role = role
        self._lock = threading.Lock()
        self._grant: _Grant | None = None
        self._renewal: Future[Key | Exception] | None = None
        self._has_opened = False
        self._failures = 0
        # Earliest start times on the monotonic clock. `_allowed_at` applies to every renewal, and `_retry_at` only to a
        # background renewal that no call waits for.
        self._allowed_at = self._retry_at = -math.inf

    def key(self, post: Post) -> Key | Future[Key | Exception]:
        """Returns a valid key, or else the renewal to wait for. Starts a renewal if one is due."""
        with self._lock:
            grant = self._grant
            renewal = self._renewal
            now = time.time()
            key = grant.key if grant and now < grant.expires_at else None
            if renewal:
                return key or renewal
            if grant and key and (now < grant.renew_at or time.monotonic() < self._retry_at):
                return key
            renewal = self._renewal = Future()

        try:
            threading.Thread(target=self._renew, args=(post, renewal), name="holdfast-session", daemon=True).start()
        except RuntimeError:  # Python cannot start a thread while exiting, for example in an `atexit` function.
            self._renew(post, renewal)
        return key or renewal

    def drop(self, key: Key) -> None:
        """Discards a key that the server has rejected, unless a renewal has already replaced the key."""
        with self._lock:
            if self._grant and self._grant.key is key:
                self._grant = None

    def _renew(self, post: Post, renewal: Future[Key | Exception]) -> None:
        time.sleep(max(0, self._allowed_at - time.monotonic()))
        self._allowed_at = time.monotonic() + INTERVAL_SECONDS_MIN
        asked_at = time.time()

        try:
            key, life = sts.decode(self._role, post(sts.form(self._role)))
        except Exception as error:
            self._note_failure(error)
            renewal.set_result(error)
            return

        with self._lock:
            self._grant = _Grant(key, asked_at + life - min(MARGIN_SECONDS, life / 3), asked_at + life)
            self._renewal = None
            self._has_opened = True
            self._failures = 0
            self._retry_at = -math.inf
        renewal.set_result(key)

    def _note_failure(self, error: Exception) -> None:
        # Once a session has been opened, the settings are known to work. A proxy's error page or a half-written token
        # file is then a temporary outage.
        if self._has_opened and isinstance(error, sts.NoSession) and not sts.is_answer(error):
            error.retryable = True

        with self._lock:
            self._retry_at = time.monotonic() + min(2 ** min(self._failures, 10), PAUSE_SECONDS_MAX)
            self._renewal = None
            self._failures = self._failures + 1
            grant = self._grant
        if grant and time.time() < grant.expires_at:  # Without a valid key, the waiting calls receive the error instead.
            log.warning("cannot renew the role session, will retry: %s", error if isinstance(error, HoldfastError) else repr(error))
