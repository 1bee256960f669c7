"""An application's types, and a task that a child process imports. Its annotations are postponed, as many projects have them."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field
from datetime import date, datetime
from decimal import Decimal
from typing import TYPE_CHECKING, NamedTuple, TypedDict
from uuid import UUID

from pydantic import BaseModel, ConfigDict, Field, SecretStr

if TYPE_CHECKING:
    from collections.abc import Sized


class Color(enum.Enum):
    RED = "red"


class Level(enum.IntEnum):
    HIGH = 2


class Stay(NamedTuple):
    since: date
    nights: int


class Row(TypedDict):
    id: UUID


@dataclass(frozen=True)
class Part:
    price: Decimal
    parts: list[Part] = field(default_factory=list)
    color: Color | None = field(default=Color.RED, init=False)


class Order(BaseModel):
    model_config = ConfigDict(strict=True)

    id: UUID = Field(alias="orderId")
    total: Decimal


class RushOrder(Order):
    hours: int = 1


class Renamed(BaseModel):
    name: str = Field(serialization_alias="fullName")


class Login(BaseModel):
    password: SecretStr


class Draft(BaseModel):
    note: str = Field("", exclude=True)


def bill(order: Order, at: datetime | None, extra: Sized = (), **ids: UUID) -> tuple[Decimal, date, int]:
    return order.total * 2, at.date(), ids["user"].int


async def bill_async(order: Order, at: datetime | None, **ids: UUID) -> tuple[Decimal, date, int]:
    return bill(order, at, **ids)
