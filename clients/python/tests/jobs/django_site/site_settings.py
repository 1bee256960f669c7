"""The project of test_django.py. The PG variables name its database."""

INSTALLED_APPS = ["django.contrib.contenttypes", "holdfast.django", "store"]
DATABASES = {
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "CONN_MAX_AGE": None},
    "lite": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"},
}
BACKEND = {"BACKEND": "holdfast.django.backend.HoldfastBackend", "QUEUES": ["default", "bulk"]}
TASKS = {
    "default": {**BACKEND, "OPTIONS": {"max_attempts": 2, "backoff": {"first_seconds": 0}}},
    "on_commit": {**BACKEND, "OPTIONS": {"submit": "on_commit"}},
    "outbox": {**BACKEND, "OPTIONS": {"submit": "outbox"}},
}
HOLDFAST = {"IMPORTS": ["store.standard"], "WORKER": {"on_failure": "store.standard.note_any_failure"}}
