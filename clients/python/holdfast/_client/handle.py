"""Job handles: the last known state of a job, with methods to wait for, signal or cancel the job."""

from collections.abc import Callable, Mapping
from typing import Any, Protocol

from .._values.options import Duration, Name
from .._values.recorded import Reading, copy_of, read
from .._values.references import JobReference
from .errors import JobFailed
from .wire.transport import run_now


class _Calls(Protocol):
    """The client methods that a handle calls."""

    async def job(self, queue: str, id: str) -> Mapping[str, Any]: ...

    async def cancel(self, queue: str, id: str, *, force: bool) -> Mapping[str, Any]: ...

    async def signal(self, queue: str, id: str, name: str, value: Any) -> object: ...

    async def send(self, queue: str, id: str, channel: str, value: Any, *, message_id: Name | None) -> object: ...

    async def parts(self, queue: str, id: str, *, output: bool) -> list[dict[str, Any]]: ...

    async def _wait(self, queue: str, id: str, timeout: Duration | None, output: bool = False) -> dict[str, Any]: ...

    def _make_handle(self, record: dict[str, Any]) -> JobReference: ...


class _Handle(JobReference):
    def __init__(self, job: Mapping[str, Any], client: _Calls, decode_output: Callable[[Any], Any] | None = None):
        super().__init__(job)
        self._client = client
        self._decode_output = decode_output

    @property
    def id(self) -> str:
        """The job's id. If an earlier job holds the same `unique_key`, this is the id of the earlier job."""
        return str(self["id"])

    @property
    def queue(self) -> str:
        """The name of the job's queue."""
        return str(self["queue"])

    def __reduce__(self) -> tuple[Any, ...]:
        # Copy and pickle as a plain dict, because the client holds sockets and a secret.
        return dict, (dict(self),)

    def _show(self, job: Mapping[str, Any]) -> None:
        self.clear()
        self.update(job)

    async def _result(self, timeout: Duration | None) -> Any:
        self._show(await self._client._wait(self.queue, self.id, timeout, output=True))
        if self["state"] != "succeeded":
            raise JobFailed(self)
        output = copy_of(self.get("output"))
        reading = Reading(has_classes=True, make_handle=self._client._make_handle)
        return read(output, self._decode_output, reading) if self._decode_output else read(output, reading=reading)


class JobHandle(_Handle):
    """A job as a dict. Methods that read or cancel the job also update the dict."""

    def result(self, timeout: Duration | None = None) -> Any:
        """Waits for the job and returns its output, or None if it has none. Raises `JobFailed` or `TimeoutError`."""
        return run_now(self._result(timeout))

    def wait(self, timeout: Duration | None = None) -> JobHandle:
        """Waits until the job has ended or is quarantined. Raises `TimeoutError`. Unlike `result`, works with a `send:` access key."""
        self._show(run_now(self._client._wait(self.queue, self.id, timeout)))
        return self

    def refresh(self) -> JobHandle:
        """Reloads the job's current state and progress."""
        self._show(run_now(self._client.job(self.queue, self.id)))
        return self

    def cancel(self, *, force: bool = False) -> JobHandle:
        """Cancels the job. A running job ends when its handler stops, or immediately with `force`."""
        self._show(run_now(self._client.cancel(self.queue, self.id, force=force)))
        return self

    def signal(self, name: str, value: Any = None) -> JobHandle:
        """Sends a signal to the job, which receives `value` from `steps.signal(name)` now or later."""
        run_now(self._client.signal(self.queue, self.id, name, value))
        return self

    def send(self, channel: str, value: Any = None, *, id: Name | None = None) -> JobHandle:
        """Adds a message to the job's inbox, for `steps.receive`. A message with a known `id` is not added again."""
        run_now(self._client.send(self.queue, self.id, channel, value, message_id=id))
        return self

    def parts(self, *, output: bool = False) -> list[dict[str, Any]]:
        """Returns the job's steps, children, signals and timers."""
        return run_now(self._client.parts(self.queue, self.id, output=output))


class AsyncJobHandle(_Handle):
    """A job as a dict. Methods that read or cancel the job also update the dict."""

    _is_async = True

    async def result(self, timeout: Duration | None = None) -> Any:
        """Waits for the job and returns its output, or None if it has none. Raises `JobFailed` or `TimeoutError`."""
        return await self._result(timeout)

    async def wait(self, timeout: Duration | None = None) -> AsyncJobHandle:
        """Waits until the job has ended or is quarantined. Raises `TimeoutError`. Unlike `result`, works with a `send:` access key."""
        self._show(await self._client._wait(self.queue, self.id, timeout))
        return self

    async def refresh(self) -> AsyncJobHandle:
        """Reloads the job's current state and progress."""
        self._show(await self._client.job(self.queue, self.id))
        return self

    async def cancel(self, *, force: bool = False) -> AsyncJobHandle:
        """Cancels the job. A running job ends when its handler stops, or immediately with `force`."""
        self._show(await self._client.cancel(self.queue, self.id, force=force))
        return self

    async def signal(self, name: str, value: Any = None) -> AsyncJobHandle:
        """Sends a signal to the job, which receives `value` from `steps.signal(name)` now or later."""
        await self._client.signal(self.queue, self.id, name, value)
        return self

    async def send(self, channel: str, value: Any = None, *, id: Name | None = None) -> AsyncJobHandle:
        """Adds a message to the job's inbox, for `steps.receive`. A message with a known `id` is not added again."""
        await self._client.send(self.queue, self.id, channel, value, message_id=id)
        return self

    async def parts(self, *, output: bool = False) -> list[dict[str, Any]]:
        """Returns the job's steps, children, signals and timers."""
        return await self._client.parts(self.queue, self.id, output=output)
