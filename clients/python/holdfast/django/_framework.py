"""Django's task framework: `django.tasks` from Django 6 on, or its backport `django_tasks` if the project uses that."""

import django
from django.conf import settings

if django.VERSION < (6,) or "django_tasks" in settings.INSTALLED_APPS:
    from django_tasks import base, exceptions, signals
    from django_tasks.backends.base import BaseTaskBackend
else:
    from django.tasks import base, exceptions, signals
    from django.tasks.backends.base import BaseTaskBackend

__all__ = ["BaseTaskBackend", "base", "exceptions", "signals"]
