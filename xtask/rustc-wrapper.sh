#!/usr/bin/env bash
# Compiles a crate of the workspace with Clippy, which is rustc with more lints, and then lints its documentation.
# It needs bash: dash drops variables with a hyphen in their name, such as CARGO_BIN_EXE_cluster-sim.

# Cargo compiles a crate's tests as it does the crate, but optimizing them takes longer than running them. The exceptions are the
# integration tests that hold models and simulations. Cargo sets CARGO_TARGET_TMPDIR for integration tests.
if [[ " $* " == *" --test "* ]]; then
    case ${CARGO_TARGET_TMPDIR:+$CARGO_PKG_NAME} in
        history | journal | queue-core | simulator) set -- "${@/#opt-level=*/opt-level=s}" ;;
        *) set -- "${@/#opt-level=*/opt-level=0}" ;;
    esac
fi

# At the level "s", a crate calls the copies of generic functions, even of `Option::map`, that its unoptimized dependencies have
# compiled. Its own copies take longer to compile, but halve the time of the simulations. The standard library's checks of unsafe
# code are off too. Assertions and overflow checks stay. The options are unstable, but
# rust-toolchain.toml pins the version, and the last one keeps unstable features out of the code.
if [[ " $* " == *" opt-level="[s2]" "* ]]; then
    export RUSTC_BOOTSTRAP=1
    set -- "$@" -Z share-generics=no -Z ub-checks=no -Z allow-features=
fi

# A first build writes no incremental data: that takes time, and CI never uses it. Setting CARGO_INCREMENTAL instead would make cargo
# rebuild the whole workspace on the second run. One code generation unit is the least work, as for dependencies in Cargo.toml.
if [[ -n ${HOLDFAST_FIRST_BUILD:-} ]]; then
    set -- "${@/#incremental=*/codegen-units=1}"
fi

# Cargo also calls the wrapper to ask about the compiler, and then names no crate.
if [[ -z ${CARGO_CRATE_NAME:-} || " $* " == *" --test "* ]]; then
    exec clippy-driver "$@"
fi
clippy-driver "$@" || exit

# Rustdoc's lints, such as broken links, run here because `cargo doc` would first check every dependency again.
# `--check` writes no pages. It is unstable, but rust-toolchain.toml pins the version.
arguments=()
for argument in "${@:2}"; do
    [[ $argument == --emit=* ]] || arguments+=("$argument")
done
RUSTC_BOOTSTRAP=1 exec rustdoc -Z unstable-options --check --document-private-items \
    --allow rustdoc::private_intra_doc_links "${arguments[@]}"
