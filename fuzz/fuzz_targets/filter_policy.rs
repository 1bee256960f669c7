//! Gives bytes to `fuzz_targets::filter_policy`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz_targets::filter_policy(bytes));
