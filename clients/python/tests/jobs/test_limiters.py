"""The detection of waits for a limiter, which depends on the interpreter's bytecode and frames."""

import asyncio
import dis
import runpy

from holdfast._replay.branches import limiters
from holdfast._replay.branches.limiters import has_queued_task, is_entering_block


def guarded(lock):
    with lock:
        print()


def test_only_the_call_of_enter_counts_as_entering_a_block():
    instructions = list(dis.get_instructions(guarded))
    entering = [each for each in instructions if is_entering_block(guarded.__code__, each.offset)]
    assert entering == [next(each for each in instructions if each.opname == "CALL")]


def test_an_unknown_instruction_set_is_imported_and_detects_no_block(monkeypatch):
    monkeypatch.setattr(dis, "opmap", {})
    is_entering = runpy.run_path(limiters.__file__)["is_entering_block"]

    assert not any(is_entering(guarded.__code__, each.offset) for each in dis.get_instructions(guarded))


def test_a_task_is_queued_only_if_no_task_of_its_job_holds_the_limiter():
    async def hold(limiter):
        async with limiter:
            await asyncio.Event().wait()

    async def main():
        limiter = asyncio.Semaphore(1)
        holder, waiter = (asyncio.create_task(hold(limiter)) for _ in range(2))
        await asyncio.sleep(0)
        return has_queued_task([holder, waiter]), has_queued_task([waiter])

    assert asyncio.run(main()) == (False, True)
