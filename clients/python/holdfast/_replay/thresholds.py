"""The engine's guesses about a handler's code outside steps, whose state Python does not show. Everything else in a run is exact."""

# Time after which a thread that is still running is taken to be in I/O. A reaction to an outcome takes far less, and each outcome of a
# handler with threads can be delayed this long.
QUIET_SECONDS = 0.1
# Number of iterations of a busy event loop after which a handler has reacted to an outcome. Each nested `gather` or `wait` takes two or
# three.
QUIET_TURNS = 32
# Time for which a run waits for code in I/O before it goes on without that code. Longer than an ordinary request, and short enough for a
# job with a background task that never ends.
BUSY_SECONDS = 5
# Time for which a run waits for code in I/O before it stops the job with an error. Longer than `BUSY_SECONDS`, because a wrong guess
# takes an operator to repair.
STUCK_SECONDS = 30
