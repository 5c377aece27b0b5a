//! Compares the documented items of the library with the listing in `snapshots/`, so that a review
//! sees every change.

use std::env;
use std::path::Path;
use std::process::Command;

#[test]
#[ignore = "extended: needs the toolchain of rust-toolchain.toml, and runs rustdoc"]
fn listing_matches_the_library() {
    let mut cargo = Command::new(env!("CARGO"));
    // Build scripts watch these variables, which are set only for the test. They would make Cargo
    // rebuild the dependencies, and again for the next test run.
    for (name, _) in env::vars_os() {
        let prefixes = ["CARGO_PKG_", "CARGO_MANIFEST_", "RUSTC_BOOTSTRAP"];
        if prefixes
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            cargo.env_remove(name);
        }
    }
    // The directory and the arguments are those of `.ci/check-rust.sh`, so that the dependencies are
    // checked only once.
    let target_dir = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("checks");
    let output = cargo
        .env("CARGO_TARGET_DIR", &target_dir)
        .args(["doc", "--quiet", "--no-deps", "--all-features"])
        .args(["--package", "op-conductor-init", "--lib", "--examples"])
        .env(
            "RUSTDOC",
            Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/runner/rustdoc-unstable.sh"),
        )
        .env("RUSTDOCFLAGS", "-Z unstable-options --output-format json")
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );

    let json = target_dir.join("doc/op_conductor_init.json");
    let api = public_api::Builder::from_rustdoc_json(json)
        .omit_blanket_impls(true)
        .omit_auto_trait_impls(true)
        .omit_auto_derived_impls(true)
        .build()
        .unwrap();
    let listing = api.to_string().replace("op_conductor_init::", "");
    insta::assert_snapshot!("listing", listing);
}
