//! Checks statements about op-conductor in docs/reference/error-codes.md against its source code.

use std::path::{Path, PathBuf};
use std::process::Command;

use op_conductor_init::payload::Release;

const ERROR_CATALOG: &str = include_str!("../../docs/reference/error-codes.md");

/// A statement in the error catalog, and the upstream code that supports it.
struct Claim {
    sentence: &'static str,
    /// A path in the Go module `optimism`.
    file: &'static str,
    /// Text that the file must contain.
    code: &'static str,
}

const CLAIMS: [Claim; 19] = [
    Claim {
        sentence: "op-conductor cannot open the file and does not start",
        file: "op-conductor/consensus/raft.go",
        code: "return nil, fmt.Errorf(`boltdb.NewBoltStore(%q): %w`, logStorePath, err)",
    },
    Claim {
        sentence: "op-conductor cannot restore the snapshot and does not start",
        file: "op-conductor/consensus/raft.go",
        code: "return nil, fmt.Errorf(\"failed to create raft: %w\", err)",
    },
    Claim {
        sentence: "op-conductor keeps one snapshot, and removes the previous one",
        file: "op-conductor/consensus/raft.go",
        code: "raft.NewFileSnapshotStoreWithLogger(baseDir, 1, rc.Logger)",
    },
    Claim {
        sentence: "op-conductor starts from the snapshot",
        file: "op-conductor/consensus/raft_fsm.go",
        code: "t.unsafeHead = data\n\treturn nil",
    },
    Claim {
        sentence: "op-conductor reports \"no unsafe head\"",
        file: "op-conductor/conductor/service.go",
        code: "return nil, nil, ErrNoUnsafeHead",
    },
    Claim {
        sentence: "the known releases of op-conductor ignore such an entry without an error",
        file: "op-conductor/consensus/raft_fsm.go",
        code: "bytes.NewReader(l.Data)); err != nil {\n\t\t\treturn err",
    },
    Claim {
        sentence: "op-conductor keeps the higher block as its unsafe head",
        file: "op-conductor/consensus/raft_fsm.go",
        code: "t.unsafeHead.ExecutionPayload.BlockNumber < data.ExecutionPayload.BlockNumber",
    },
    Claim {
        sentence: "op-conductor keeps the first block as its unsafe head until a higher block is \
                   committed",
        file: "op-conductor/consensus/raft_fsm.go",
        code: "t.unsafeHead.ExecutionPayload.BlockNumber < data.ExecutionPayload.BlockNumber",
    },
    Claim {
        sentence: "a leader whose client is at the parent block posts the first block to it",
        file: "op-conductor/conductor/service.go",
        code: "uint64(unsafeInCons.ExecutionPayload.BlockNumber)-unsafeInNode.NumberU64() == 1",
    },
    Claim {
        sentence: "op-node rejects the block if op-conductor posts it to an execution client that \
                   is behind",
        file: "op-conductor/conductor/service.go",
        code: "oc.ctrl.PostUnsafePayload(ctx, unsafeInCons)",
    },
    Claim {
        sentence: "op-conductor finds its directory by `--raft.server.id`",
        file: "op-conductor/consensus/raft.go",
        code: "filepath.Join(cfg.StorageDir, cfg.ServerID)",
    },
    Claim {
        sentence: "op-conductor creates an empty database",
        file: "op-conductor/consensus/raft.go",
        code: "boltdb.NewBoltStore(stableStorePath)",
    },
    Claim {
        sentence: "op-conductor uses the directory that `--raft.server.id` names",
        file: "op-conductor/consensus/raft.go",
        code: "filepath.Join(cfg.StorageDir, cfg.ServerID)",
    },
    Claim {
        sentence: "op-conductor takes a snapshot every 8,192",
        file: "op-conductor/flags/flags.go",
        code: "Value:   8192,",
    },
    Claim {
        sentence: "`conductor_demoteVoter` (op-conductor v0.9.3 and later)",
        file: "op-conductor/rpc/backend.go",
        code: "func (api *APIBackend) DemoteVoter(",
    },
    Claim {
        sentence: "op-conductor starts sequencing only if its execution client is at the unsafe \
                   head or at its parent",
        file: "op-conductor/conductor/service.go",
        code: "unsafeInCons.ExecutionPayload.BlockHash != unsafeInNode.Hash()",
    },
    Claim {
        sentence: "op-conductor exits at startup if it cannot decode the block in a snapshot",
        file: "op-conductor/consensus/raft_fsm.go",
        code: "bytes.NewReader(buf.Bytes())); err != nil {\n\t\t\treturn err",
    },
    Claim {
        sentence: "the leader reports \"unsafe head mismatch\" and never starts sequencing",
        file: "op-conductor/conductor/service.go",
        code: "errors.New(\"unsafe head mismatch\")",
    },
    Claim {
        sentence: "op-conductor holds the lock while it runs",
        file: "op-conductor/consensus/raft.go",
        code: "boltdb.NewBoltStore(logStorePath)",
    },
];

const OPTIMISM_MODULE: &str = "github.com/ethereum-optimism/optimism";

/// Runs `go` in the module that builds the default release, and returns its stdout.
fn run_go(args: &[&str]) -> String {
    let module_dir = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("oracle/op-conductor")
        .join(Release::gate_default().name);
    let output = Command::new("go")
        .args(args)
        .current_dir(module_dir)
        .output()
        .expect("Go is installed");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Downloads the source of the default release, and returns its directory.
pub(crate) fn download_optimism_source() -> PathBuf {
    run_go(&["mod", "download", OPTIMISM_MODULE]);
    PathBuf::from(run_go(&["list", "-m", "-f", "{{.Dir}}", OPTIMISM_MODULE]).trim())
}

#[test]
fn every_claim_about_op_conductor_is_supported_by_its_source() {
    // A sentence may be wrapped anywhere in the catalog.
    let catalog = ERROR_CATALOG
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    let source_dir = download_optimism_source();
    for Claim {
        sentence,
        file,
        code,
    } in CLAIMS
    {
        assert!(
            catalog.contains(sentence),
            "docs/reference/error-codes.md no longer contains {sentence:?}"
        );
        let source = std::fs::read_to_string(source_dir.join(file)).unwrap();
        assert!(
            source.contains(code),
            "{file} has no {code:?}, so this may be wrong: {sentence}"
        );
    }
}

#[test]
fn op_conductor_has_the_flags_that_name_its_chain() {
    let flags_file = download_optimism_source().join("op-conductor/flags/flags.go");
    let flags = std::fs::read_to_string(flags_file).unwrap();
    assert!(
        flags.contains("opflags.CLIFlags("),
        "docs/guides/migrate-to-ha.md passes --rollup.config, and src/host/conductor_process.rs \
         tells local clusters apart by that flag or by --network"
    );
}

/// This behaviour is the reason why the examples in deploy/ keep the environment variables of the
/// two programs separate.
#[test]
fn op_conductor_logs_unknown_environment_variables_with_their_values() {
    let source_dir = download_optimism_source();
    let flags = std::fs::read_to_string(source_dir.join("op-conductor/flags/flags.go")).unwrap();
    assert!(flags.contains("const EnvVarPrefix = \"OP_CONDUCTOR\""));

    let util = std::fs::read_to_string(source_dir.join("op-service/util.go")).unwrap();
    assert!(util.contains("strings.HasPrefix(key, prefix)"));
    assert!(util.contains("out = append(out, envVar)"));
}
