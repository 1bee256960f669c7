"""Each sort of handler uses the ORM, and has only one attempt."""

import asyncio

from django.contrib.contenttypes.models import ContentType
from django.db import transaction
from holdfast.django import worker


@worker.task(output=True, max_attempts=1)
def on_thread():
    return ContentType.objects.count()


@worker.task(output=True, max_attempts=1)
async def on_loop():
    return await ContentType.objects.acount()


@worker.task(output=True, max_attempts=1)
async def on_executor():
    return await asyncio.to_thread(ContentType.objects.count)


@worker.task(output=True, max_attempts=1, process=True)
def in_child():
    return ContentType.objects.count()


@worker.task
def leave_a_transaction_open():
    transaction.atomic().__enter__()
    ContentType.objects.all().delete()


@worker.task(output=True)
def echo(value):
    return value
