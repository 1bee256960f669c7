"""An order, with a column for what each task does to it."""

from django.db import models


class Order(models.Model):
    quantity = models.PositiveIntegerField()
    is_confirmed = models.BooleanField(default=False)
    is_packed = models.BooleanField(default=False)
    invoice = models.TextField(default="")
