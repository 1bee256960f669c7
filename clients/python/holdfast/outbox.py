"""Jobs, signals, messages and cancels that commit with your transaction.

They are rows in the outbox table, which `holdfast outbox run` publishes.
"""

from ._client.outbox import enqueue, enqueue_async
from ._client.outbox_calls import cancel, cancel_async, send, send_async, signal, signal_async

__all__ = ["cancel", "cancel_async", "enqueue", "enqueue_async", "send", "send_async", "signal", "signal_async"]
