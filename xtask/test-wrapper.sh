#!/usr/bin/env bash
# Runs one test for nextest. Rust has no way to skip a running test, so one that lacks a tool notes that and fails; this lets it pass.
# `cargo xtask test --strict` does not use it.
"$@" && exit
status=$?
grep -qsF "$(printf 'skips\t%s\t%s\t' "$CARGO_PKG_NAME" "$NEXTEST_TEST_NAME")" "$HOLDFAST_TEST_NOTES" || exit $status
