"""A first-come, first-served semaphore. A job that must run alone can acquire all slots at once."""

import asyncio
from collections import deque


class Slots:
    def __init__(self, size: int):
        self.size = self._unused = size
        self._waiting: deque[tuple[int, asyncio.Future[None]]] = deque()

    @property
    def free(self) -> int:
        """The number of slots available now. Zero while any job is waiting."""
        return 0 if self._waiting else self._unused

    async def acquire(self, count: int = 1) -> None:
        if count <= self.free:
            self._unused -= count
            return
        granted = asyncio.get_running_loop().create_future()
        self._waiting.append((count, granted))
        try:
            await granted
        except asyncio.CancelledError:
            self.release(0 if granted.cancelled() else count)
            raise

    def release(self, count: int = 1) -> None:
        self._unused += count
        while self._waiting:
            wanted, granted = self._waiting[0]
            if not granted.cancelled():
                if wanted > self._unused:
                    return
                self._unused -= wanted
                granted.set_result(None)
            self._waiting.popleft()
