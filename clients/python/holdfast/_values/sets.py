"""Sets that iterate in their recorded order. A built-in set iterates in hash order, and string hashes differ between processes."""

from collections.abc import Callable, Iterable, Iterator
from typing import Any


def ordered(cls: type, items: Iterable[Any]) -> Any:
    """Returns a `set` or `frozenset` that iterates in the order of `items`.

    Uses the built-in type if that keeps the order in every process.
    """
    members = list(items)
    built_in = cls(members)
    if len(built_in) < 2 or (all(type(each) is int for each in members) and list(built_in) == members):
        return built_in
    return OrderedSet(members) if cls is set else OrderedFrozenSet(members)


def type_of(value: object) -> type:
    """Returns the type that a value is recorded as."""
    cls = type(value)
    return set if cls is OrderedSet else frozenset if cls is OrderedFrozenSet else cls


def _members(*collections: Iterable[Any]) -> dict[Any, None]:
    """Returns the members of the collections in order. A built-in set has no stable order, so its members are sorted."""
    return {item: None for each in collections for item in (sorted(each, key=repr) if type(each) in (set, frozenset) else each)}


def _operator(method: Callable[[Any, Any], Any], is_reflected: bool = False) -> Any:
    def apply(self: Any, other: Any) -> Any:
        if not isinstance(other, (set, frozenset)):
            return NotImplemented
        return method((OrderedSet if isinstance(other, set) else OrderedFrozenSet)(other), self) if is_reflected else method(self, other)

    return apply


def _in_place(method: Callable[..., None]) -> Any:
    def apply(self: Any, other: Any) -> Any:
        method(self, other)
        return self

    return _operator(apply)


class _Ordered:
    _order: dict[Any, None]

    def __init__(self, items: Iterable[Any] = ()):
        """Does nothing, because each subclass stores its own members."""

    def __iter__(self) -> Iterator[Any]:
        return iter(self._order)

    def __repr__(self) -> str:
        text = "{" + ", ".join(map(repr, self)) + "}" if self._order else ""
        return text if text and isinstance(self, set) else f"{type_of(self).__name__}({text})"

    def __reduce__(self) -> Any:
        return type(self), (list(self),)

    def copy(self) -> Any:
        return type(self)(self)

    def union(self, *others: Iterable[Any]) -> Any:
        return type(self)(_members(self, *others))

    def intersection(self, *others: Iterable[Any]) -> Any:
        common = set(self._order).intersection(*others)
        return type(self)(item for item in self if item in common)

    def difference(self, *others: Iterable[Any]) -> Any:
        rest = set(self._order).difference(*others)
        return type(self)(item for item in self if item in rest)

    def symmetric_difference(self, other: Iterable[Any]) -> Any:
        members = _members(other)
        return type(self)(item for item in _members(self, members) if (item in members) != (item in self._order))

    __or__, __ror__ = _operator(union), _operator(union, True)
    __and__, __rand__ = _operator(intersection), _operator(intersection, True)
    __sub__, __rsub__ = _operator(difference), _operator(difference, True)
    __xor__, __rxor__ = _operator(symmetric_difference), _operator(symmetric_difference, True)


class OrderedFrozenSet(_Ordered, frozenset[Any]):
    def __new__(cls, items: Iterable[Any] = ()) -> Any:
        order = _members(items)
        instance = frozenset.__new__(cls, order)
        instance._order = order
        return instance


class OrderedSet(_Ordered, set[Any]):
    """A set in insertion order. `pop` removes the first member."""

    def __init__(self, items: Iterable[Any] = ()):
        self._order = _members(items)
        set.__init__(self, self._order)

    def add(self, item: Any) -> None:
        set.add(self, item)
        self._order[item] = None

    def remove(self, item: Any) -> None:
        set.remove(self, item)
        del self._order[frozenset(item) if isinstance(item, set) else item]

    def discard(self, item: Any) -> None:
        if item in self:
            self.remove(item)

    def pop(self) -> Any:
        if not self:
            raise KeyError("pop from an empty set")
        self.remove(item := next(iter(self)))
        return item

    def clear(self) -> None:
        OrderedSet.__init__(self)

    def update(self, *others: Iterable[Any]) -> None:
        for item in _members(*others):
            self.add(item)

    def intersection_update(self, *others: Iterable[Any]) -> None:
        OrderedSet.__init__(self, self.intersection(*others))

    def difference_update(self, *others: Iterable[Any]) -> None:
        for item in set().union(*others):
            self.discard(item)

    def symmetric_difference_update(self, other: Iterable[Any]) -> None:
        OrderedSet.__init__(self, self.symmetric_difference(other))

    __ior__, __iand__ = _in_place(update), _in_place(intersection_update)
    __isub__, __ixor__ = _in_place(difference_update), _in_place(symmetric_difference_update)
