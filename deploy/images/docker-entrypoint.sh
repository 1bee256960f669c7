#!/bin/sh
# Testcontainers replaces the entry point by a script of its own, which then calls this file.
exec holdfast serve --container-command "$@"
