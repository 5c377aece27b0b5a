//! Lists the scripts, manifests, guides and tests that still name an earlier default release of
//! op-conductor. They would otherwise keep passing, and leave the new default untested.

use std::fs;
use std::path::Path;

use op_conductor_init::payload::{Release, TestStatus};

/// The first release that was the default of `gate`.
const FIRST_DEFAULT: &str = "v0.9.4";

/// The files and directories that are searched. The others describe particular releases, or run none.
const SEARCHED: &[&str] = &[
    ".ci",
    ".github",
    "README.md",
    "action.yml",
    "deploy",
    "docker",
    "docs/ci",
    "docs/guides",
    "docs/reference/gate.md",
    "justfile",
    "oracle",
    "tests",
];
const SKIPPED: &[&str] = &[
    "oracle/bin",
    "oracle/op-conductor",
    "tests/it",
    "tests/released",
    "tests/vectors",
];

/// The lines that contain one of these texts name a release on purpose, whichever is the default.
const INTENDED: &[&str] = &[
    // The Go module of the stub.
    "-C op-conductor/v0.9.4",
    "-C oracle/op-conductor/v0.9.4",
    // Lists of all buildable releases.
    "v0.9.3,v0.9.4,v1.19.6",
    "v0.9.3..v0.9.4,v0.9.4..v1.19.6",
    "v0.9.3, v0.9.4 or v1.19.6",
    // Facts about this release.
    "Since v0.9.4",
    "the version that op-conductor v0.9.4 uses",
];

/// Returns the lines that name `release`, each as `path:number: text`.
fn find_pins(release: &str) -> Vec<String> {
    let mut pins = Vec::new();
    for path in SEARCHED {
        add_pins(path, release, &mut pins);
    }
    pins
}

fn add_pins(path: &str, release: &str, pins: &mut Vec<String>) {
    if SKIPPED.contains(&path) {
        return;
    }
    let full_path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    if full_path.is_dir() {
        for entry in fs::read_dir(full_path).unwrap() {
            let name = entry.unwrap().file_name();
            add_pins(&format!("{path}/{}", name.display()), release, pins);
        }
        return;
    }
    // A binary file names no release.
    let text = fs::read_to_string(full_path).unwrap_or_default();
    // Names of tests and regular expressions spell the dots differently.
    let spellings = [".", "_", "\\."].map(|dot| release.replace('.', dot));
    for (number, line) in (1..).zip(text.lines()) {
        let names_release = spellings.iter().any(|spelling| line.contains(spelling));
        if names_release && !INTENDED.iter().any(|text| line.contains(text)) {
            pins.push(format!("{path}:{number}: {}", line.trim()));
        }
    }
}

#[test]
fn nothing_is_pinned_to_an_earlier_default_release() {
    let earlier_defaults = Release::all()
        .iter()
        .skip_while(|release| release.name != FIRST_DEFAULT)
        .take_while(|release| **release != Release::gate_default())
        .filter(|release| matches!(release.test_status, TestStatus::Built { .. }));
    let pins: Vec<String> = earlier_defaults
        .flat_map(|release| find_pins(release.name))
        .collect();
    assert!(
        pins.is_empty(),
        "name {} in these lines, or add them to INTENDED:\n{}",
        Release::gate_default().name,
        pins.join("\n")
    );
}

#[test]
fn readme_names_the_latest_release_as_supported() {
    let readme = fs::read_to_string("README.md").unwrap();
    let end_of_range = format!(" to {}]", Release::latest().name);
    assert!(readme.contains(&end_of_range), "{end_of_range}");
}

#[test]
fn search_finds_the_pins_of_the_default_release() {
    let pins = find_pins(Release::gate_default().name);
    for path in [
        "tests/run.sh",
        "tests/oracle/devnet/mod.rs",
        "docker/compose.yaml",
    ] {
        assert!(pins.iter().any(|pin| pin.starts_with(path)), "{path}");
    }
}
