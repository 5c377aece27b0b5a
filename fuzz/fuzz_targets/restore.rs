//! The libFuzzer entry point for [`op_conductor_init_fuzz::restore`].

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| op_conductor_init_fuzz::restore(input));
