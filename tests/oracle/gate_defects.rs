//! Tests that every check of `gate` can fail. Each broken release of oracle/broken must be rejected
//! by the check that is meant for it, or be rejected for the change that it makes.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::sync::LazyLock;

use op_conductor_init::gate::Image;

use self::Role::{New, Old, Target};
use crate::common::output::Capture;
use crate::common::{temp_dir, write_executable};
use crate::gate_coverage::{Workspace, checks_with_outcome, verdict};

/// The place of a broken release in a run. The other side of an upgrade is the real v0.9.4.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Target,
    Old,
    New,
}

/// A broken release, and the check that must reject it.
#[derive(Debug, Clone, Copy)]
struct Defect {
    /// The name in oracle/broken.
    name: &'static str,
    role: Role,
    check: &'static str,
    /// A part of the verdict.
    reason: &'static str,
    /// The flags that enable the check, or that omit an earlier check with the same result.
    flags: &'static [&'static str],
    /// The name of the payload vector that is the state's unsafe head.
    head: &'static str,
}

const fn defect(
    name: &'static str,
    role: Role,
    check: &'static str,
    reason: &'static str,
) -> Defect {
    Defect {
        name,
        role,
        check,
        reason,
        flags: &[],
        head: "v3",
    }
}

#[rustfmt::skip]
const DEFECTS: &[Defect] = &[
    defect("exits-at-start", Target, "boot", "cannot start"),
    defect("wipes-always", Target, "first-leader", "did not load its state"),
    defect("reports-no-members", Target, "members", "has no members"),
    defect("never-healthy", Target, "health", "did not report healthy"),
    defect("serves-no-metrics", Target, "health", "serves no metrics"),
    defect("starts-paused", Target, "sequencing", "no sequencer started"),
    defect("starts-sequencer-as-follower", Target, "sequencing", "has never been the leader"),
    defect("rejects-blocks", Target, "next-block", "invalid block"),
    defect("rejects-deposits", Target, "chain", "produced no block").with(&["--stack=real", "--checks=none"]),
    defect("crashes-later", Target, "soak", "panic: index out of range").with(&["--soak=60s"]),
    defect("acknowledges-as-follower", Target, "follower", "acknowledged block"),
    defect("ignores-transfer-to-a-server", Target, "follower", "acknowledged conductor_transferLeaderToServer"),
    defect("ignores-override", Target, "follower", "false for conductor_leaderOverridden"),
    defect("proxy-drops-parameters", Target, "proxy", "result for eth_getBlockByNumber"),
    defect("proxy-swaps-limits", Target, "proxy", "forwarded miner_setMaxDASize with"),
    defect("proxy-swaps-heads", Target, "proxy", "/safe_l2/"),
    defect("proxy-hides-error", Target, "proxy", "error for miner_setMaxDASize"),
    defect("proxy-changes-error-code", Target, "proxy", "error code"),
    defect("proxies-as-follower", Target, "proxy", "served optimism_syncStatus"),
    defect("rejects-large-blocks", Target, "large-block", "invalid block"),
    defect("refuses-leadership", Target, "transfer", "was asked to transfer leadership"),
    defect("ignores-transfer-to-a-server", Target, "transfer", "was requested").with(&["--checks=transfer"]),
    defect("never-stops-sequencer", Target, "transfer", "has not stopped its sequencer"),
    defect("stops-sequencer-slowly", Target, "transfer", "has been a follower for"),
    defect("starts-on-any-head", Target, "behind", "is committed").with(&["--checks=behind"]),
    defect("never-retries-start", Target, "behind", "has not started its sequencer").with(&["--checks=behind"]),
    defect("takes-late-block-as-head", Target, "behind", "has not started its sequencer").with(&["--checks=behind"]),
    defect("ignores-block-after-gap", Target, "behind", "whose parent is not in the log"),
    defect("ignores-pause", Target, "pause", "false for conductor_paused"),
    defect("only-reports-pause", Target, "pause", "while it was paused").with(&["--checks=pause"]),
    defect("active-ignores-pause", Target, "pause", "true for conductor_active"),
    defect("loses-active-method", Target, "pause", "had it earlier").with(&["--checks=pause", "--accept=feature:conductor_active"]),
    defect("never-checks-health", Target, "unhealthy", "crashed").with(&["--checks=unhealthy"]),
    defect("ignores-stalled-head", Target, "unhealthy", "stalled"),
    defect("ignores-peer-count", Target, "unhealthy", "lost its peers").with(&["--checks=unhealthy"]),
    defect("refuses-leadership", Target, "unhealthy", "did not hand over").with(&["--checks=unhealthy"]),
    defect("never-retries-stop", Target, "unhealthy", "has not stopped its sequencer"),
    defect("stays-loyal-to-first-leader", Target, "failover", "no leader was elected"),
    defect("drops-unpublished-block", Target, "failover", "drops the committed block"),
    defect("drops-transactions", Target, "failover", "has not started its sequencer"),
    defect("keeps-lock-after-crash", Target, "failover", "the directory is locked"),
    defect("acknowledges-without-quorum", Target, "quorum", "acknowledged block"),
    defect("hangs-without-quorum", Target, "quorum", "no response"),
    defect("crashes-at-shutdown", Target, "restart", "panic: close of closed channel, in main."),
    defect("ignores-paused-flag", Target, "restart", "ignores the setting --paused"),
    defect("loses-entry-in-crash", Target, "crash", "drops the committed block"),
    defect("forgets-vote", Target, "vote", "was lost"),
    defect("never-stores-vote", Target, "vote", "stored their vote"),
    defect("needs-file-outside-backup", Target, "restored", "index file").with(&["--stack=real", "--checks=transfer,restored"]),
    defect("never-snapshots", Target, "snapshot", "took no snapshot"),
    defect("cannot-start-on-snapshot", Target, "own-snapshot", "cannot restore"),
    defect("never-compacts", Target, "catch-up", "did not compact its log"),
    defect("keeps-no-trailing-entries", Target, "catch-up", "--raft.trailing-logs").with(&["--checks=catch-up"]),
    defect("refuses-snapshots", Target, "catch-up", "needed a snapshot"),
    defect("ignores-configuration-version", Target, "membership", "stale configuration version"),
    defect("ignores-promotion", Target, "membership", "as a nonvoter instead of a voter"),
    defect("demotion-removes-server", Target, "membership", "was demoted").with(&["--checks=membership"]),
    defect("adds-voter-with-closed-port", Target, "membership", "had it earlier").with(&["--checks=membership", "--accept=feature:port-check"]),
    defect("lacks-demotion", Target, "membership", "conductor_demoteVoter").with(&["--checks=membership"]),
    defect("lacks-version-parameter", Target, "membership", "feature:configuration-version").with(&["--checks=membership"]),
    defect("ignores-safe-head", Target, "standalone", "--healthcheck.safe-interval").with(&["--checks=standalone"]),
    defect("ignores-op-node-without-conductor", Target, "standalone", "lacks --conductor.enabled").with(&["--checks=standalone"]),
    defect("pauses-at-every-bootstrap", Target, "standalone", "paused itself when it was restarted").with(&["--checks=standalone"]),
    defect("relays-no-flashblocks", Target, "standalone", "does not relay flashblocks").with(&["--checks=standalone"]),
    defect("relays-to-one-subscriber", Target, "standalone", "to a second subscriber").with(&["--checks=standalone"]),
    defect("restarts-after-failed-handover", Target, "standalone", "started its sequencer again").with(&["--checks=standalone"]),
    defect("never-retries-transfer", Target, "standalone", "did not try again").with(&["--checks=standalone"]),
    defect("hides-failed-transfer", Target, "standalone", "acknowledged conductor_transferLeader although").with(&["--checks=standalone"]),
    defect("ignores-transfer-to-a-server", Target, "standalone", "acknowledged conductor_transferLeaderToServer although").with(&["--checks=standalone"]),
    defect("waits-for-builder", Target, "standalone", "rollup-boost did not respond").with(&["--checks=standalone"]),
    defect("waits-for-builder-json", Target, "standalone", "the request for its JSON").with(&["--checks=standalone"]),
    defect("ignores-stop", Target, "standalone", "after conductor_stop").with(&["--checks=standalone"]),
    defect("crashes-at-shutdown", Target, "state-left", "crashed at shutdown").with(&["--checks=none"]),
    defect("refuses-old-entries", New, "upgrade-1", "did not store block"),
    defect("uses-other-log-store", New, "upgrade-1", "NODE-022").with(&["--checks=none"]),
    defect("refuses-old-transfers", New, "mixed-lead-1", "was requested"),
    defect("refuses-old-candidates", New, "mixed-vote-1", "no leader was elected"),
    defect("keeps-lock-after-crash", New, "mixed-vote-2", "the directory is locked"),
    defect("refuses-old-snapshots", New, "mixed-sync-1", "needed a snapshot"),
    defect("wipes-always", New, "own-log", "did not load its state").with(&["--checks=own-log"]),
    defect("wipes-once", New, "own-log", "did not load its state"),
    defect("wipes-term-once", New, "own-log", "its term went from"),
    defect("forgets-vote", New, "own-log", "was lost"),
    defect("never-healthy", New, "new-health", "did not report healthy").with(&["--checks=none"]),
    defect("never-snapshots", New, "new-snapshot", "took no snapshot").with(&["--checks=snapshot", "--no-rollback"]),
    defect("starts-only-once", Old, "rollback-1", "has been used").with(&["--checks=none"]),
    defect("forgets-vote", Old, "rollback-log", "was lost").with(&["--checks=own-log"]),
    // The bugs from op-conductor's history, in oracle/broken/history.go.
    defect("ignores-raft-timeout-flags", Target, "boot", "HeartbeatTimeout"),
    defect("future-head-is-unhealthy", Target, "health", "ahead of the clock"),
    defect("lacks-isthmus", Target, "sequencing", "no sequencer started").on_head("v4"),
    defect("lacks-batcher-proxy", Target, "proxy", "miner_setMaxDASize"),
    defect("lacks-proposer-proxy", Target, "proxy", "optimism_outputAtBlock"),
    defect("ignores-stop-during-pause", Target, "pause", "after its sequencer had been stopped").with(&["--checks=pause"]),
    defect("leads-without-builder", Target, "unhealthy", "did not hand over").with(&["--conductor-flag=--rollup-boost.enabled=true"]),
    defect("ignores-active-sequencer-at-start", Target, "failover", "has not stopped its sequencer"),
    defect("never-restarts-halted-chain", Target, "restart", "on a halted chain"),
    defect("bootstraps-only-once", Target, "restart", "only works on new clusters").with(&["--conductor-flag=--raft.bootstrap=true"]),
    defect("never-restarts-one-block-behind", Target, "crash", "on a halted chain"),
];

/// The new releases that pass every check, each with the `--checks` that the defect needs, and the
/// name of the only change that `gate` must find.
#[rustfmt::skip]
const CHANGES: [(&str, &str, &str); 7] = [
    ("renames-advertised-flag", "none", "flag:consensus.advertised"),
    ("changes-default-port", "none", "default:rpc.port"),
    ("renames-variable", "none", "env:OP_CONDUCTOR_PAUSED"),
    ("renames-metric", "unhealthy", "metric:op_conductor_leader_transfers_count"),
    ("renames-label", "none", "label:op_conductor_healthchecks_count.error"),
    ("lacks-membership-version", "none", "key:conductor_clusterMembership.version"),
    ("ignores-sigterm", "none", "shutdown"),
];

/// The defects that every extended run tests, each with only its own check. None of them has to
/// wait for a timeout.
const SAMPLE: [(&str, &str); 7] = [
    ("active-ignores-pause", "pause"),
    ("acknowledges-as-follower", "follower"),
    ("drops-unpublished-block", "failover"),
    ("ignores-paused-flag", "restart"),
    ("loses-entry-in-crash", "crash"),
    ("forgets-vote", "vote"),
    ("wipes-term-once", "own-log"),
];

/// The checks that test the state or Docker, and not a release.
const CHECKS_WITHOUT_DEFECT: [&str; 2] = ["state", "clean-up"];

impl Defect {
    const fn with(self, flags: &'static [&'static str]) -> Defect {
        Defect { flags, ..self }
    }

    const fn on_head(self, head: &'static str) -> Defect {
        Defect { head, ..self }
    }

    /// Runs `gate` with the additional `flags`, and asserts that the defect's check fails.
    fn assert_detected(&self, flags: &[&str]) {
        let release = BrokenRelease::build(self.name);
        let job = match self.role {
            Target => format!("--target={}", release.image),
            Old => format!("--upgrade={}..v0.9.4", release.image),
            New => format!("--upgrade=v0.9.4..{}", release.image),
        };
        let args = [&[job.as_str()], self.flags, flags].concat();
        let report = Workspace::with_head(&["a", "b", "c"], self.head).run_gate_json(&args, 1);
        let verdict = verdict(&report);
        assert_eq!(
            checks_with_outcome(&report, "failed"),
            [self.check],
            "{verdict}"
        );
        assert!(verdict.contains(self.reason), "{verdict}");
        assert_eq!(report["targets"][0]["fault"], "release");
    }
}

/// Upgrades to a broken release, and asserts that only `change` fails the run. Every change but the
/// shutdown must fail it without `--fail-on`.
fn assert_fails_on_change(defect: &str, checks: &str, change: &str) {
    let release = BrokenRelease::build(defect);
    let upgrade = format!("--upgrade=v0.9.4..{}", release.image);
    let mut args = vec![upgrade.as_str(), "--checks", checks, "--no-rollback"];
    let mut kind = "breaking-change";
    if change == "shutdown" {
        args.push("--fail-on=warning");
        kind = "warning";
    }
    let report = Workspace::new(&["a", "b", "c"]).run_gate_json(&args, 1);
    let verdict = verdict(&report);
    let [blocker] = report["targets"][0]["blockers"]
        .as_array()
        .unwrap()
        .as_slice()
    else {
        panic!("{verdict}");
    };
    assert_eq!(blocker["kind"], kind, "{verdict}");
    assert!(
        verdict.ends_with(&format!("--accept={change}")),
        "{verdict}"
    );
}

/// The program in oracle/broken, which selects its defect at run time.
static WRAPPER: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let directory = temp_dir();
    let path = directory.path().join("broken");
    Command::new("go")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args([
            "build",
            "-C",
            "oracle",
            "-trimpath",
            "-buildvcs=false",
            "-o",
        ])
        .arg(&path)
        .arg("./broken")
        .env("CGO_ENABLED", "0")
        .env("GOOS", "linux")
        .capture_lossy()
        .expect_exit(0);
    fs::read(path).unwrap()
});

/// An image of v0.9.4 with one defect. It is removed when this value is dropped.
pub(crate) struct BrokenRelease {
    pub image: String,
}

impl BrokenRelease {
    /// Builds the image. `defect` is a name that oracle/broken knows.
    pub(crate) fn build(defect: &str) -> BrokenRelease {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let base = runtime
            .block_on(Image::for_target(&"v0.9.4".parse().unwrap(), &|_| ()))
            .unwrap()
            .name;
        let context = temp_dir();
        write_executable(context.path().join("broken"), &*WRAPPER);
        let dockerfile =
            format!("FROM {base}\nCOPY broken /broken\nENTRYPOINT [\"/broken\", \"{defect}\"]\n");
        fs::write(context.path().join("Dockerfile"), dockerfile).unwrap();
        let image = format!("op-conductor-init/broken:{defect}-{}", std::process::id());
        Command::new("docker")
            .args(["build", "--quiet", "--tag", &image])
            .arg(context.path())
            .capture_lossy()
            .expect_exit(0);
        BrokenRelease { image }
    }
}

impl Drop for BrokenRelease {
    fn drop(&mut self) {
        // Parent layers may be shared with the image of a test that is still running.
        let _ = Command::new("docker")
            .args(["rmi", "--no-prune", &self.image])
            .output();
    }
}

#[test]
fn every_check_has_a_defect() {
    let reference = include_str!("../../docs/reference/gate-checks.md");
    let checks = reference
        .lines()
        .filter_map(|line| line.strip_prefix("## ")?.split_once(": "));
    for (check, _title) in checks {
        let has_defect = DEFECTS
            .iter()
            .any(|defect| defect.check == check || defect.check == format!("{check}-1"));
        assert!(
            has_defect || CHECKS_WITHOUT_DEFECT.contains(&check),
            "{check}"
        );
    }
}

#[test]
fn sampled_defects_fail_their_checks() {
    for (name, check) in SAMPLE {
        let defect = DEFECTS
            .iter()
            .find(|defect| defect.name == name && defect.check == check)
            .unwrap();
        defect.assert_detected(&["--checks", check]);
    }
}

/// Runs only `standalone` with `args`, and asserts that it names each bug that upstream has fixed
/// since v0.9.4, and says which release has the fix.
pub(crate) fn assert_fails_on_the_bugs_of_v0_9_4(args: &[&str], owner: &str) {
    let args = [args, &["--checks=standalone"]].concat();
    let report = Workspace::new(&["a"]).run_gate_json(&args, 1);
    let verdict = verdict(&report);
    assert_eq!(
        checks_with_outcome(&report, "failed"),
        ["standalone"],
        "{verdict}"
    );
    for evidence in [
        "standalone-empty reported healthy",
        "standalone-empty exited before its first block: panic",
        "standalone-voter stopped its sequencer",
        "standalone-voter disconnected a subscriber",
    ] {
        let expected = format!("{owner} has the fix ({evidence}");
        assert!(verdict.contains(&expected), "{expected}: {verdict}");
    }
}

#[test]
fn release_without_the_fixes_of_its_version_fails() {
    let release = BrokenRelease::build("reports-v0.9.9");
    assert_fails_on_the_bugs_of_v0_9_4(&["--target", &release.image], "version that it reports");
}

#[test]
fn renamed_label_fails_the_upgrade() {
    let (defect, checks, change) = CHANGES[4];
    assert_fails_on_change(defect, checks, change);
}

#[test]
#[ignore = "takes about an hour; run `just gate-defects`"]
fn every_defect_fails_its_check() {
    type Case = Box<dyn Fn()>;

    let selection = std::env::var("DEFECTS").unwrap_or_default();
    let mut cases: Vec<(&str, &str, Case)> = Vec::new();
    for defect in DEFECTS {
        cases.push((
            defect.name,
            defect.check,
            Box::new(|| defect.assert_detected(&["--timeout=30s"])),
        ));
    }
    for (name, checks, change) in CHANGES {
        cases.push((
            name,
            change,
            Box::new(move || assert_fails_on_change(name, checks, change)),
        ));
    }
    if !selection.is_empty() {
        cases.retain(|(name, ..)| selection.split(',').any(|selected| selected == *name));
    }
    assert!(!cases.is_empty(), "DEFECTS names no defect: {selection}");

    let mut missed = Vec::new();
    for (name, place, case) in cases {
        let result = catch_unwind(AssertUnwindSafe(case));
        let outcome = if result.is_ok() { "detected" } else { "MISSED" };
        println!("{outcome}: {name} in {place}");
        if result.is_err() {
            missed.push((name, place));
        }
    }
    assert!(missed.is_empty(), "{missed:#?}");
}
