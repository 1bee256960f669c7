"""The work that follows an order. A job may run more than once, so each task sets a value instead of adding to one."""

from django.tasks import task
from holdfast.django import worker

from .models import Order

PRICE_EUROS = 12


@worker.task(process=True, timeout_seconds=60)  # Rendering is CPU-bound, so it runs in a child process.
def write_invoice(order_id: int) -> None:
    order = Order.objects.get(pk=order_id)
    order.invoice = f"{order.quantity * PRICE_EUROS} EUR"
    order.save(update_fields=["invoice"])


@worker.task
async def confirm(order_id: int) -> None:
    await Order.objects.filter(pk=order_id).aupdate(is_confirmed=True)


@task
def pack(order_id: int) -> None:
    Order.objects.filter(pk=order_id).update(is_packed=True)
