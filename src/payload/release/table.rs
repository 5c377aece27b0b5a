//! The table of known op-conductor releases.

use super::{Feature, Release, TestStatus};
use crate::payload::Version;

const V3: &[Version] = &[Version::V3];
const V3_V4: &[Version] = &[Version::V3, Version::V4];
/// All releases dereference a nil pointer if Raft takes a snapshot before the state machine holds a
/// payload. (consensus/raft_fsm.go Persist)
const EMPTY_SNAPSHOT_FAULT: &str =
    "crashes at the first snapshot if no block has been committed (optimism #13363)";
const V3_ONLY_FAULT: &str = "supports only Ecotone payloads (V3), so it does not sequence on an \
                             Isthmus unsafe head (V4) and does not log the reason";

/// The known releases, oldest first. None of them reads a block from before Ecotone, which has no
/// beacon root. (op-conductor/consensus/raft_fsm.go unmarshalSSZ of each tag; the release notes for
/// dates and names)
pub(super) const KNOWN_RELEASES: &[Release] = &[
    Release {
        also: &["v0.0.1", "v0.1.0", "v1.9.3", "v1.10.0"],
        raft: "1.7.1",
        reads: V3,
        faults: &[V3_ONLY_FAULT, EMPTY_SNAPSHOT_FAULT],
        lacks: &[Feature::MinerProxy, Feature::BuilderHandover],
        ..release_with_defaults("v0.1.0-rc.1", "2024-10", built("v1.9.3", None))
    },
    Release {
        also: &["v1.11.0", "v1.11.2"],
        lacks: &[Feature::BuilderHandover],
        raft: "1.7.2",
        ..release_with_defaults(
            "v1.12.2",
            "2025-03",
            built("v1.12.2", Some("op-geth v1.101605.0-synctest.1")),
        )
    },
    Release {
        also: &["v0.7.0", "v0.7.1"],
        lacks: &[Feature::BuilderHandover],
        raft: "1.7.2",
        ..release_with_defaults(
            "v0.5.1-rc.3",
            "2025-05",
            TestStatus::Before { release: "v1.12.2" },
        )
    },
    Release {
        also: &["v1.13.7"],
        ..release_with_defaults("v0.7.3", "2025-09", built("v1.13.7", None))
    },
    Release {
        also: &["v0.8.0", "v1.14.3"],
        ..release_with_defaults("v0.9.0", "2025-10", TestStatus::Like { release: "v0.9.3" })
    },
    release_with_defaults(
        "v0.9.2",
        "by 2026-03",
        TestStatus::Like { release: "v0.9.3" },
    ),
    Release {
        also: &["v1.16.10"],
        ..release_with_defaults(
            "v0.9.3",
            "2026-03",
            built("v1.16.10", Some("op-geth v1.101701.0")),
        )
    },
    Release {
        also: &["v1.19.0", "v1.19.1", "v1.19.2"],
        store: "bbolt 1.3.6",
        ..release_with_defaults("v0.9.4", "2026-05", built("v1.19.0", None))
    },
    Release {
        also: &["v1.19.5"],
        store: "bbolt 1.3.6",
        ..release_with_defaults(
            "v1.19.6",
            "2026-09",
            built("v1.19.6", Some("an empty list of well-known chains")),
        )
    },
    Release {
        store: "bbolt 1.3.6",
        ..release_with_defaults(
            "v0.9.6",
            "by 2026-11",
            TestStatus::Like { release: "v1.19.6" },
        )
    },
];

/// Describes a release that has the dependencies, payload versions and faults of most releases.
const fn release_with_defaults(
    name: &'static str,
    date: &'static str,
    tried: TestStatus,
) -> Release {
    let faults = &[EMPTY_SNAPSHOT_FAULT];
    Release {
        name,
        date,
        also: &[],
        raft: "1.7.3",
        store: "bbolt 1.3.5",
        reads: V3_V4,
        tried,
        faults,
        lacks: &[],
    }
}

const fn built(module: &'static str, with: Option<&'static str>) -> TestStatus {
    TestStatus::Built { module, with }
}
