"""The app whose migration creates the outbox table."""

from django.apps import AppConfig


class HoldfastConfig(AppConfig):
    name = "holdfast.django"
    label = "holdfast"
