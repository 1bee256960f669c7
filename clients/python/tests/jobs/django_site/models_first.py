"""A worker whose module imports models before anything has set Django up."""

from django.contrib.contenttypes.models import ContentType
from holdfast import Client, Worker

worker = Worker(Client(), "q")


@worker.task(output=True, max_attempts=1, process=True)
def count():
    return ContentType.objects.count()
