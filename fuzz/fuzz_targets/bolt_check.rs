//! The libFuzzer entry point for [`op_conductor_init_fuzz::bolt_check`].

#![no_main]

use op_conductor_init_fuzz::{bolt_check, mutate_database};

libfuzzer_sys::fuzz_mutator!(|data: &mut [u8], size: usize, max_size: usize, seed: u32| {
    mutate_database(data, size, max_size, seed)
});
libfuzzer_sys::fuzz_target!(|input: &[u8]| bolt_check(input));
