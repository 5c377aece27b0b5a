//! What docs/reference/error-codes.md says that op-conductor does, beside the lines of its source
//! that do it.

use std::path::{Path, PathBuf};
use std::process::Command;

const FINDINGS: &str = include_str!("../../docs/reference/error-codes.md");

/// A sentence of the page, a file of the module `optimism`, and what is in that.
const CLAIMS: [(&str, &str, &str); 19] = [
    (
        "op-conductor cannot open the file and does not start",
        "op-conductor/consensus/raft.go",
        "return nil, fmt.Errorf(`boltdb.NewBoltStore(%q): %w`, logStorePath, err)",
    ),
    (
        "op-conductor cannot restore the snapshot and does not start",
        "op-conductor/consensus/raft.go",
        "return nil, fmt.Errorf(\"failed to create raft: %w\", err)",
    ),
    (
        "op-conductor keeps one snapshot, and removes the previous one",
        "op-conductor/consensus/raft.go",
        "raft.NewFileSnapshotStoreWithLogger(baseDir, 1, rc.Logger)",
    ),
    (
        "op-conductor starts from the snapshot",
        "op-conductor/consensus/raft_fsm.go",
        "t.unsafeHead = data\n\treturn nil",
    ),
    (
        "op-conductor reports \"no unsafe head\"",
        "op-conductor/conductor/service.go",
        "return nil, nil, ErrNoUnsafeHead",
    ),
    (
        "op-conductor ignores the entry and does not log an error",
        "op-conductor/consensus/raft_fsm.go",
        "bytes.NewReader(l.Data)); err != nil {\n\t\t\treturn err",
    ),
    (
        "op-conductor keeps the higher block as its unsafe head",
        "op-conductor/consensus/raft_fsm.go",
        "t.unsafeHead.ExecutionPayload.BlockNumber < data.ExecutionPayload.BlockNumber",
    ),
    (
        "op-conductor keeps the first block as its unsafe head until a higher block is committed",
        "op-conductor/consensus/raft_fsm.go",
        "t.unsafeHead.ExecutionPayload.BlockNumber < data.ExecutionPayload.BlockNumber",
    ),
    (
        "a leader whose client is at the parent block posts the first block to it",
        "op-conductor/conductor/service.go",
        "uint64(unsafeInCons.ExecutionPayload.BlockNumber)-unsafeInNode.NumberU64() == 1",
    ),
    (
        "op-node rejects the block if op-conductor posts it to an execution client that is behind",
        "op-conductor/conductor/service.go",
        "oc.ctrl.PostUnsafePayload(ctx, unsafeInCons)",
    ),
    (
        "op-conductor finds its directory by `--raft.server.id`",
        "op-conductor/consensus/raft.go",
        "filepath.Join(cfg.StorageDir, cfg.ServerID)",
    ),
    (
        "op-conductor creates an empty database",
        "op-conductor/consensus/raft.go",
        "boltdb.NewBoltStore(stableStorePath)",
    ),
    (
        "op-conductor uses the directory that `--raft.server.id` names",
        "op-conductor/consensus/raft.go",
        "filepath.Join(cfg.StorageDir, cfg.ServerID)",
    ),
    (
        "op-conductor takes a snapshot every 8,192",
        "op-conductor/flags/flags.go",
        "Value:   8192,",
    ),
    (
        "`conductor_demoteVoter` (op-conductor v0.9.3 and later)",
        "op-conductor/rpc/backend.go",
        "func (api *APIBackend) DemoteVoter(",
    ),
    (
        "op-conductor starts sequencing only if its execution client is at the unsafe head or at its parent",
        "op-conductor/conductor/service.go",
        "unsafeInCons.ExecutionPayload.BlockHash != unsafeInNode.Hash()",
    ),
    (
        "op-conductor exits at startup if it cannot decode the block in a snapshot",
        "op-conductor/consensus/raft_fsm.go",
        "bytes.NewReader(buf.Bytes())); err != nil {\n\t\t\treturn err",
    ),
    (
        "the leader reports \"unsafe head mismatch\" and never starts sequencing",
        "op-conductor/conductor/service.go",
        "errors.New(\"unsafe head mismatch\")",
    ),
    (
        "op-conductor holds the lock while it runs",
        "op-conductor/consensus/raft.go",
        "boltdb.NewBoltStore(logStorePath)",
    ),
];

/// The source that `oracle/build.sh op-conductor:v0.9.4` builds.
pub(crate) fn source() -> PathBuf {
    let module = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle/op-conductor/v0.9.4");
    let go = |arguments: &[&str]| {
        let output = Command::new("go")
            .args(arguments)
            .current_dir(&module)
            .output()
            .expect("Go is installed");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    };
    const NAME: &str = "github.com/ethereum-optimism/optimism";
    go(&["mod", "download", NAME]);
    PathBuf::from(go(&["list", "-m", "-f", "{{.Dir}}", NAME]).trim())
}

#[test]
fn each_sentence_about_op_conductor_has_its_place_in_the_source() {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (findings, source) = (words(FINDINGS), source());
    for (sentence, file, text) in CLAIMS {
        assert!(
            findings.contains(sentence),
            "docs/reference/error-codes.md no longer says {sentence:?}"
        );
        let code = std::fs::read_to_string(source.join(file)).unwrap();
        assert!(
            code.contains(text),
            "{file} has no {text:?}, so this may be wrong: {sentence}"
        );
    }
}

/// op-conductor prints what it doesn't know: deploy/ keeps the variables of both programs apart.
#[test]
fn op_conductor_logs_unknown_variables_with_their_values() {
    let source = source();
    let read = |file: &str| std::fs::read_to_string(source.join(file)).unwrap();
    assert!(read("op-conductor/flags/flags.go").contains("const EnvVarPrefix = \"OP_CONDUCTOR\""));
    let util = read("op-service/util.go");
    assert!(
        util.contains("strings.HasPrefix(key, prefix)")
            && util.contains("out = append(out, envVar)")
    );
}
