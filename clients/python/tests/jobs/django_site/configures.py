"""A worker whose module sets Django up by itself, without a settings module. Its task is in a module that imports models."""

import importlib

import django
from django.conf import settings
from site_settings import DATABASES

settings.configure(DATABASES=DATABASES, INSTALLED_APPS=["django.contrib.contenttypes"])
django.setup()
worker = importlib.import_module("models_first").worker
