"""Only read, for the name of the settings."""

import os

# os.environ.setdefault("DJANGO_SETTINGS_MODULE", "former_settings")
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "site_settings")
