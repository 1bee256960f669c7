"""Takes orders, and shows how far they are."""

from django.db import connection, transaction
from django.forms import model_to_dict, modelform_factory
from django.http import HttpRequest, JsonResponse
from django.shortcuts import get_object_or_404

from .models import Order
from .tasks import confirm, pack, write_invoice

OrderForm = modelform_factory(Order, fields=["quantity"])


def place_order(request: HttpRequest) -> JsonResponse:
    form = OrderForm(request.POST)
    if not form.is_valid():
        return JsonResponse(form.errors, status=400)
    with transaction.atomic():
        order = form.save()
        write_invoice.enqueue(connection, order.pk)  # Commits with the order, so no crash can lose it.
        confirm.submit_on_commit(order.pk)  # Submitted just after the commit.
        pack.enqueue(order.pk)  # Likewise, by the setting TASKS.
    return JsonResponse({"id": order.pk}, status=201)


def show_order(request: HttpRequest, order_id: int) -> JsonResponse:
    return JsonResponse(model_to_dict(get_object_or_404(Order, pk=order_id)))
