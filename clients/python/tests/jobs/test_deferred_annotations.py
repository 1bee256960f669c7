"""Annotations without quotes may name what is defined later, or imported only for the type checker."""

from dataclasses import dataclass
from typing import TYPE_CHECKING
from uuid import UUID

from holdfast._values.signature import Signature, has_plain_result, return_annotation

if TYPE_CHECKING:
    from decimal import Context

ID = UUID(int=7)


def ship(parcel: Parcel, context: Context) -> Parcel:
    return parcel


SHIP = Signature(ship)


@dataclass
class Parcel:
    id: UUID
    context: Context | None = None


def test_a_result_is_restored_by_a_class_that_is_defined_below_the_task():
    assert SHIP.decode_output({"id": str(ID)}) == Parcel(ID)


def test_a_step_with_an_undefined_name_in_its_parameters_has_its_result_restored():
    assert not has_plain_result(ship)
    assert return_annotation(ship)({"id": str(ID), "context": {"prec": 5}}) == Parcel(ID, {"prec": 5})
