"""Gives an undo the values that its variables had when its step was called. A closure would see those of a loop's last iteration."""

import dis
import sys
from collections.abc import Callable
from functools import lru_cache, partial
from itertools import pairwise
from types import CellType, CodeType, FrameType, FunctionType
from typing import Any


class LateVariable(Exception):
    """An error for a variable that an undo uses, and that a loop assigns only after the step. The argument is the variable's name."""


def frozen(function: Callable[..., Any]) -> Callable[..., Any]:
    """Returns a copy of the function, and of the local functions and partials that it uses, with the current values of their variables."""
    copy: Callable[..., Any] = _frozen(function, sys._getframe(1), {})
    return copy


def _frozen(value: Any, caller: FrameType, copies: dict[int, Any]) -> Any:
    if id(value) in copies:
        return copies[id(value)]
    if type(value) is partial:
        keywords = {name: _frozen(each, caller, copies) for name, each in value.keywords.items()}
        function, *arguments = (_frozen(each, caller, copies) for each in (value.func, *value.args))
        return partial(function, *arguments, **keywords)
    if not (isinstance(value, FunctionType) and value.__closure__):
        return value

    code = value.__code__
    cells = [cell if _stays_shared(code, name, cell, caller) else CellType(cell.cell_contents)
             for name, cell in zip(code.co_freevars, value.__closure__, strict=True)]
    copy = copies[id(value)] = FunctionType(code, value.__globals__, value.__name__, value.__defaults__, tuple(cells), value.__kwdefaults__)
    vars(copy).update(vars(value))

    for cell, original in zip(cells, value.__closure__, strict=True):
        if cell is not original:
            cell.cell_contents = _frozen(cell.cell_contents, caller, copies)
    return copy


def _stays_shared(code: CodeType, name: str, cell: CellType, frame: FrameType | None) -> bool:
    """Returns whether a copy of the variable would be wrong, because the function assigns it, or it has no value yet."""
    if _assignments(code, name):
        return True
    try:
        has_value, is_bound = cell.cell_contents is not None, True
    except ValueError:
        has_value = is_bound = False

    while frame and not (name in frame.f_code.co_cellvars and _defines(frame.f_code, code)):
        frame = frame.f_back
    if not frame:
        return not is_bound

    call = frame.f_lineno
    assignments = _assignments(frame.f_code, name)
    targets = [line for line, offset, _ in assignments if line <= call and offset > frame.f_lasti]  # The call's own statement assigns it.
    later = targets + [line for line, _, is_update in assignments if line > call and not is_update]

    for loop in _loops(frame.f_code):
        if call in loop and (lines := [line for line, _, _ in assignments if line in loop]):
            if any(line in loop for line in later) and (targets or not has_value or min(lines) > call):
                raise LateVariable(name)
            return not is_bound
    return not is_bound or bool(targets or (later and not has_value))


def _defines(outer: CodeType, inner: CodeType) -> bool:
    return any(each is inner or _defines(each, inner) for each in outer.co_consts if isinstance(each, CodeType))


@lru_cache
def _assignments(code: CodeType, name: str) -> list[tuple[int, int, bool]]:
    """Returns the line and the offset of each assignment to a closure's variable, and whether it stores arithmetic, as to a counter."""
    instructions = (each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG")
    return [(each.line_number or 0, each.offset, previous.opname == "BINARY_OP" and previous.argrepr != "[]")
            for previous, each in pairwise(instructions) if each.opname == "STORE_DEREF" and each.argval == name]


@lru_cache
def _loops(code: CodeType) -> list[range]:
    """Returns the lines of each loop, the shortest loop first."""
    instructions = [each for each in dis.get_instructions(code) if each.line_number]
    jumps = [each for each in instructions if each.opname == "JUMP_BACKWARD"]
    bodies = ([each.line_number or 0 for each in instructions if jump.argval <= each.offset <= jump.offset] for jump in jumps)
    ends = dict(sorted((min(lines), max(lines)) for lines in bodies))  # A `continue` jumps to the same line, and sorts first.
    return sorted((range(first, last + 1) for first, last in ends.items()), key=len)
