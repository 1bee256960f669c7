"""Settings for development. PGHOST, PGUSER and PGDATABASE name the database, and HOLDFAST_ENDPOINT names the server."""

import os

SECRET_KEY = "for-development-only"
ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
ROOT_URLCONF = "mysite.urls"
INSTALLED_APPS = ["holdfast.django", "shop"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ.get("PGDATABASE", "shop"), "CONN_MAX_AGE": 600}}

HOLDFAST = {"WORKER": {"concurrency": 4}}
TASKS = {"default": {"BACKEND": "holdfast.django.backend.HoldfastBackend", "OPTIONS": {"submit": "on_commit"}}}
