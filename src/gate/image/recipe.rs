//! The oracle's sources, which are embedded so that images can be built on any host, and the
//! recipes that select from them.

use std::io;
use std::path::Path;

use crate::durable::Sha256;

/// An embedded source file.
#[derive(Debug, Clone, Copy)]
struct SourceFile {
    /// The path relative to `oracle/`.
    path: &'static str,
    content: &'static [u8],
}

/// Embeds files, given by their paths relative to `oracle/`.
macro_rules! sources {
    ($($path:literal),* $(,)?) => { &[$(SourceFile { path: $path, content: include_bytes!(concat!("../../../oracle/", $path)) }),*] };
}

/// Every file that is needed to build one of the images.
const SOURCES: &[SourceFile] = sources![
    "build.sh",
    "Dockerfile",
    "bench.go",
    "check_bolt.go",
    "go.mod",
    "go.sum",
    "hammer_appends.go",
    "history.go",
    "history_boot.go",
    "history_damage.go",
    "history_node.go",
    "history_simulate.go",
    "json_types.go",
    "judge_steps.go",
    "judge_worker.go",
    "main.go",
    "node.go",
    "node_events.go",
    "node_fsm.go",
    "node_http.go",
    "op-conductor/v0.1.0-rc.1/go.mod",
    "op-conductor/v0.1.0-rc.1/go.sum",
    "op-conductor/v0.7.3/go.mod",
    "op-conductor/v0.7.3/go.sum",
    "op-conductor/v0.9.3/go.mod",
    "op-conductor/v0.9.3/go.sum",
    "op-conductor/v0.9.4/go.mod",
    "op-conductor/v0.9.4/go.sum",
    "op-conductor/v0.9.4/stub/api.go",
    "op-conductor/v0.9.4/stub/block.go",
    "op-conductor/v0.9.4/stub/chain.go",
    "op-conductor/v0.9.4/stub/events.go",
    "op-conductor/v0.9.4/stub/failures.go",
    "op-conductor/v0.9.4/stub/flashblocks.go",
    "op-conductor/v0.9.4/stub/main.go",
    "op-conductor/v0.9.4/stub/sequencer.go",
    "op-conductor/v1.12.2/go.mod",
    "op-conductor/v1.12.2/go.sum",
    "op-conductor/v1.19.6/go.mod",
    "op-conductor/v1.19.6/go.sum",
    "op-conductor/v1.19.6/superchain/main.go",
    "panic_recovery.go",
    "puts_replay.go",
    "read_state.go",
    "splitmix.go",
    "stack/go.mod",
    "stack/go.sum",
    "store.go",
    "store_v1.go",
    "store_v2.go",
    "version.go",
    "versions/raft-1.6.1.mod",
    "versions/raft-1.6.1.sum",
    "versions/raft-1.7.1.mod",
    "versions/raft-1.7.1.sum",
    "versions/raft-1.8.0.mod",
    "versions/raft-1.8.0.sum",
    "write_state.go",
];

/// The sources and names with which one image is built.
#[derive(Debug)]
pub(super) struct Recipe {
    /// The image's name and tag, without the repository prefix and the source hash.
    pub image_name: String,
    /// The argument to `build.sh`.
    pub build_target: String,
    /// The name of the file that `build.sh` writes to `bin/`.
    pub binary_name: String,
    files: Vec<SourceFile>,
}

impl Recipe {
    /// Returns the recipe for the oracle, built against a version of hashicorp/raft.
    pub(super) fn raft(version: &str) -> Recipe {
        let module_prefix = format!("versions/raft-{version}.");
        Recipe {
            image_name: format!("oracle:raft-{version}"),
            build_target: version.to_owned(),
            binary_name: format!("oracle-raft-{version}"),
            files: select_sources(|path| {
                is_top_level_go_file(path) || path.starts_with(&module_prefix)
            }),
        }
    }

    /// Returns the recipe for a release of op-conductor.
    pub(super) fn conductor(release: &str) -> Recipe {
        let directory = format!("op-conductor/{release}/");
        Recipe {
            image_name: format!("op-conductor:{release}"),
            build_target: format!("op-conductor:{release}"),
            binary_name: format!("op-conductor-{release}"),
            files: select_sources(|path| path.starts_with(&directory) && !path.contains("/stub/")),
        }
    }

    /// Returns the recipe for `op-node` or `op-geth`.
    pub(super) fn stack_program(program: &str) -> Recipe {
        let (release, directory) = match program {
            "op-node" => ("v1.19.6", "op-conductor/v1.19.6/"),
            _ => ("v0.9.4", "stack/"),
        };
        Recipe {
            image_name: format!("{program}:{release}"),
            build_target: program.to_owned(),
            binary_name: program.to_owned(),
            files: select_sources(|path| path.starts_with(directory)),
        }
    }

    /// Returns the recipe for the stub.
    pub(super) fn stub() -> Recipe {
        Recipe {
            image_name: "stub:v0.9.4".to_owned(),
            build_target: "stub".to_owned(),
            binary_name: "stub".to_owned(),
            files: select_sources(|path| path.starts_with("op-conductor/v0.9.4/")),
        }
    }

    /// Returns twelve hexadecimal digits that change whenever one of the recipe's sources does.
    pub(super) fn source_hash(&self) -> String {
        let mut hash = Sha256::default();
        for file in &self.files {
            hash.update(file.path);
            hash.update((file.content.len() as u64).to_le_bytes());
            hash.update(file.content);
        }
        hash.finish()[..12].to_owned()
    }

    /// Returns the path of the recipe's go.mod, relative to its sources.
    pub(super) fn module_file(&self) -> &'static Path {
        let mut paths = self.files.iter().map(|file| Path::new(file.path));
        paths
            .find(|path| path.ends_with("go.mod"))
            .unwrap_or(Path::new("go.mod"))
    }

    /// Writes the recipe's sources into `directory`.
    pub(super) fn write_sources(&self, directory: &Path) -> io::Result<()> {
        for file in &self.files {
            let path = directory.join(file.path);
            std::fs::create_dir_all(path.parent().unwrap_or(directory))?;
            std::fs::write(path, file.content)?;
        }
        Ok(())
    }
}

/// Returns the build script, the Dockerfile, and the sources whose path `is_needed` accepts.
fn select_sources(is_needed: impl Fn(&str) -> bool) -> Vec<SourceFile> {
    SOURCES
        .iter()
        .filter(|file| matches!(file.path, "build.sh" | "Dockerfile") || is_needed(file.path))
        .copied()
        .collect()
}

/// Returns whether `path` is a Go source or module file directly in `oracle/`.
fn is_top_level_go_file(path: &str) -> bool {
    !path.contains('/') && (path.ends_with(".go") || path.starts_with("go."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::{Release, TestStatus};

    /// The directories of the oracle that contain only build output or material for tests.
    const NOT_EMBEDDED_DIRS: [&str; 8] = [
        "bin",
        "broken",
        "manifests",
        "nfs",
        "testdata",
        "op-conductor/v0.9.4/payload",
        "op-conductor/v0.9.4/blocks",
        "stack/payments",
    ];

    /// Returns the paths of all files below `directory`, relative to `root`.
    fn list_files(directory: &Path, root: &Path) -> Vec<String> {
        let mut files = Vec::new();
        for entry in std::fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let relative_path = path.strip_prefix(root).unwrap().to_str().unwrap();
            if path.is_dir() && !NOT_EMBEDDED_DIRS.contains(&relative_path) {
                files.extend(list_files(&path, root));
            } else if path.is_file() {
                files.push(relative_path.to_owned());
            }
        }
        files
    }

    fn is_build_input(path: &str) -> bool {
        let is_go_source = path.ends_with(".go") && !path.ends_with("_test.go");
        let is_module_file = path.ends_with(".mod") || path.ends_with(".sum");
        is_go_source || is_module_file || matches!(path, "build.sh" | "Dockerfile")
    }

    fn paths(files: &[SourceFile]) -> Vec<&'static str> {
        files.iter().map(|file| file.path).collect()
    }

    #[test]
    fn every_oracle_source_is_embedded() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle");
        let mut on_disk = list_files(&root, &root);
        on_disk.retain(|path| is_build_input(path));
        on_disk.sort();

        let mut embedded = paths(SOURCES);
        embedded.sort_unstable();
        assert_eq!(on_disk, embedded);
    }

    #[test]
    fn recipe_contains_exactly_the_sources_of_its_binary() {
        assert_eq!(
            paths(&Recipe::conductor("v0.1.0-rc.1").files),
            [
                "build.sh",
                "Dockerfile",
                "op-conductor/v0.1.0-rc.1/go.mod",
                "op-conductor/v0.1.0-rc.1/go.sum"
            ]
        );

        let raft = paths(&Recipe::raft("1.8.0").files);
        assert!(raft.contains(&"go.sum"));
        assert!(raft.contains(&"versions/raft-1.8.0.mod"));
        assert!(raft.contains(&"node.go"));
        assert!(!raft.contains(&"versions/raft-1.7.1.mod"));
        assert!(!raft.contains(&"op-conductor/v0.1.0-rc.1/go.mod"));

        let conductor = paths(&Recipe::conductor("v1.19.6").files);
        assert!(conductor.contains(&"op-conductor/v1.19.6/superchain/main.go"));
    }

    #[test]
    fn source_hash_has_twelve_digits_and_depends_on_the_sources() {
        assert_ne!(
            Recipe::raft("1.8.0").source_hash(),
            Recipe::raft("1.7.1").source_hash()
        );
        assert_eq!(Recipe::stub().source_hash().len(), 12);
    }

    #[test]
    fn module_files_match_the_release_table() {
        for release in Release::all() {
            let TestStatus::Built { module, .. } = release.test_status else {
                continue;
            };
            let path = format!("op-conductor/{}/go.mod", release.name);
            let file = SOURCES.iter().find(|file| file.path == path).unwrap();
            let go_mod = std::str::from_utf8(file.content).unwrap();
            let bbolt_version = release.store.strip_prefix("bbolt ").unwrap();
            for requirement in [
                format!("github.com/ethereum-optimism/optimism {module}"),
                format!("github.com/hashicorp/raft v{} ", release.raft),
                format!("go.etcd.io/bbolt v{bbolt_version} "),
            ] {
                assert!(go_mod.contains(&requirement), "{path}: {requirement}");
            }
        }
    }
}
