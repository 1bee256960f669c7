#!/usr/bin/env bash
# Compiles a crate of the workspace with Clippy, which is rustc with more lints, so that one pass both lints and builds.
# It needs bash: dash drops variables with a hyphen in their name, such as CARGO_BIN_EXE_cluster-sim.

# Cargo compiles a crate's tests as it does the crate, but optimizing them takes longer than running them. The exceptions are the
# integration tests of the crates at level 2, which hold models and simulations. Cargo sets CARGO_TARGET_TMPDIR for those targets.
if [[ " $* " == *" --test "* ]]; then
    set -- "${@/#opt-level=s/opt-level=0}"
    [[ -n ${CARGO_TARGET_TMPDIR:-} ]] || set -- "${@/#opt-level=2/opt-level=0}"
elif [[ " $* " == *"/benches/"* ]]; then
    # They are only linted here.
    set -- "${@/#opt-level=*/opt-level=0}"
fi

# A first build writes no incremental data: that takes time, and CI never uses it. Setting CARGO_INCREMENTAL instead would make cargo
# rebuild the whole workspace on the second run. One code generation unit is the least work, as for dependencies in Cargo.toml.
if [[ -n ${HOLDFAST_FIRST_BUILD:-} ]]; then
    set -- "${@/#incremental=*/codegen-units=1}"
fi

exec clippy-driver "$@"
