//! The `op-conductor-init` executable. All of its logic is in the library's `cli` module.
#![forbid(unsafe_code)]

fn main() -> std::process::ExitCode {
    op_conductor_init::cli::main()
}
