//! The table of known op-conductor releases.

use super::{Feature, Release, TestStatus};
use crate::payload::{Layout, Version};

const V3: &[Version] = &[Version::V3];
const V3_V4: &[Version] = &[Version::V3, Version::V4];
/// All releases dereference a nil pointer if Raft takes a snapshot before the state machine holds a
/// payload. (consensus/raft_fsm.go Persist)
const EMPTY_SNAPSHOT_FAULT: &str = "crashes at the first snapshot if no block has been committed";
const V3_ONLY_FAULT: &str = "supports only Ecotone payloads (V3), so it does not sequence on an \
                             Isthmus unsafe head (V4) and does not log the reason";

/// The first tag. Each of the following constants is a change that lasts until the next one. A
/// feature counts from the first constant of which every tag and alias has it.
const FIRST: Release = Release {
    name: "v0.0.0-rc.1",
    date: "2024-05",
    also: &[],
    raft: "1.6.1",
    store: "bolt 1.3.1",
    reads: V3,
    newest_layout: Layout::V3,
    test_status: inspected("v0.1.0-rc.1"),
    faults: &[V3_ONLY_FAULT, EMPTY_SNAPSHOT_FAULT],
    newest_feature: Feature::Original,
};
const PRE_VOTE: Release = Release {
    raft: "1.7.0",
    newest_feature: Feature::Metrics,
    ..FIRST
};
const BBOLT: Release = Release {
    raft: "1.7.1",
    store: "bbolt 1.3.5",
    newest_feature: Feature::Stop,
    ..PRE_VOTE
};
const MINER_PROXY: Release = Release {
    newest_feature: Feature::MinerProxy,
    ..BBOLT
};
const ISTHMUS: Release = Release {
    raft: "1.7.2",
    reads: V3_V4,
    newest_layout: Layout::V4,
    faults: &[EMPTY_SNAPSHOT_FAULT],
    ..MINER_PROXY
};
const RAFT_1_7_3: Release = Release {
    raft: "1.7.3",
    newest_feature: Feature::SafeBootstrap,
    ..ISTHMUS
};
const MINER_ERRORS: Release = Release {
    newest_feature: Feature::MinerErrors,
    ..RAFT_1_7_3
};
const BUILDER_HANDOVER: Release = Release {
    newest_feature: Feature::BuilderTransfer,
    ..MINER_ERRORS
};
const DEMOTION: Release = Release {
    newest_feature: Feature::Demotion,
    ..BUILDER_HANDOVER
};
const BBOLT_1_3_6: Release = Release {
    store: "bbolt 1.3.6",
    newest_feature: Feature::LeaderRemoval,
    ..DEMOTION
};

/// The known releases, oldest first. None of them reads a block from before Ecotone, which has no
/// beacon root. (go.mod and op-conductor/consensus/raft_fsm.go of each tag)
pub(super) const KNOWN_RELEASES: &[Release] = &[
    FIRST,
    FIRST.tag("v0.0.0-rc.2", "2024-05", inspected("v0.1.0-rc.1")),
    FIRST.tag("v0.0.0-rc.3", "2024-05", inspected("v0.1.0-rc.1")),
    FIRST.tag("v0.0.0-rc.4", "2024-06", inspected("v0.1.0-rc.1")),
    FIRST.tag("v0.0.1-rc.1", "2024-06", inspected("v0.1.0-rc.1")),
    PRE_VOTE.tag("v0.0.1-rc.2", "2024-06", inspected("v0.1.0-rc.1")),
    PRE_VOTE.tag("v0.0.1-rc.3", "2024-06", inspected("v0.1.0-rc.1")),
    PRE_VOTE.tag("v0.0.1-rc.4", "2024-07", inspected("v0.1.0-rc.1")),
    BBOLT.tag("v0.0.1-rc.5", "2024-08", inspected("v0.1.0-rc.1")),
    BBOLT
        .tag(
            "v0.1.0-rc.1",
            "2024-10",
            built(
                "v1.9.3",
                Some("the source of v1.9.3, which differs in 6 files"),
            ),
        )
        .with_aliases(&["v0.0.1", "v0.1.0", "v1.9.3", "v1.10.0"]),
    MINER_PROXY.tag("v0.2.0", "2024-11", inspected("v0.1.0-rc.1")),
    MINER_PROXY.tag("v0.3.0", "2024-11", tested_once("v0.1.0-rc.1")),
    ISTHMUS.tag("v0.3.1-rc1", "2025-02", inspected("v1.12.2")),
    ISTHMUS.tag("v0.3.1-rc2", "2025-02", inspected("v1.12.2")),
    ISTHMUS.tag("v0.3.1", "2025-02", inspected("v1.12.2")),
    ISTHMUS.tag("v0.3.2-rc.1", "2025-03", inspected("v1.12.2")),
    ISTHMUS.tag("v0.4.0-rc.1", "2025-03", inspected("v1.12.2")),
    ISTHMUS
        .tag(
            "v1.12.2",
            "2025-03",
            built("v1.12.2", Some("op-geth v1.101605.0-synctest.1")),
        )
        .with_aliases(&["v1.11.0", "v1.11.2"]),
    ISTHMUS.tag("v0.4.0-rc.2", "2025-03", inspected("v1.12.2")),
    ISTHMUS.tag("v0.4.0", "2025-03", inspected("v1.12.2")),
    RAFT_1_7_3.tag("v0.5.0", "2025-04", inspected("v1.12.2")),
    RAFT_1_7_3.tag("v0.5.1-rc.1", "2025-05", inspected("v1.12.2")),
    RAFT_1_7_3.tag("v0.5.1-rc.2", "2025-05", inspected("v1.12.2")),
    MINER_ERRORS.tag("v0.5.1-rc.3", "2025-05", inspected("v1.12.2")),
    MINER_ERRORS.tag("v0.5.1", "2025-05", tested_once("v1.12.2")),
    MINER_ERRORS.tag("v0.6.0-rc.1", "2025-05", inspected("v0.7.3")),
    MINER_ERRORS.tag("v0.7.0", "2025-06", inspected("v0.7.3")),
    MINER_ERRORS.tag("v0.7.1", "2025-06", tested_once("v0.7.3")),
    BUILDER_HANDOVER.tag("v0.7.2", "2025-08", inspected("v0.7.3")),
    BUILDER_HANDOVER
        .tag("v0.7.3", "2025-09", built("v1.13.7", None))
        .with_aliases(&["v1.13.7"]),
    BUILDER_HANDOVER.tag("v0.8.0", "2025-10", inspected("v0.9.3")),
    BUILDER_HANDOVER
        .tag("v0.9.0", "2025-10", inspected("v0.9.3"))
        .with_aliases(&["v1.14.3"]),
    BUILDER_HANDOVER.tag("v0.9.1", "2025-12", inspected("v0.9.3")),
    BUILDER_HANDOVER.tag("v0.9.2", "2026-01", tested_once("v0.9.3")),
    DEMOTION.tag("v0.9.3-rc.1", "2026-03", inspected("v0.9.3")),
    DEMOTION
        .tag(
            "v0.9.3",
            "2026-03",
            built("v1.16.10", Some("op-geth v1.101701.0")),
        )
        .with_aliases(&["v1.16.10"]),
    BBOLT_1_3_6.tag("v0.9.4-rc.1", "2026-05", inspected("v0.9.4")),
    BBOLT_1_3_6
        .tag("v0.9.4", "2026-05", built("v1.19.0", None))
        .with_aliases(&["v1.19.0", "v1.19.1", "v1.19.2"]),
    BBOLT_1_3_6
        .tag(
            "v1.19.6",
            "2026-09",
            built("v1.19.6", Some("an empty list of well-known chains")),
        )
        .with_aliases(&["v1.19.5"]),
    BBOLT_1_3_6.tag(
        "v0.9.6",
        "by 2026-11",
        TestStatus::Like { release: "v1.19.6" },
    ),
];

/// Returns the row with this name. Use it only in constants, where a wrong name fails the build.
pub(super) const fn row(name: &str) -> Release {
    let mut index = 0;
    while !KNOWN_RELEASES[index].name.eq_ignore_ascii_case(name) {
        index += 1;
    }
    KNOWN_RELEASES[index]
}

impl Release {
    /// Describes a tag that has the dependencies, payload versions and faults of this release.
    const fn tag(self, name: &'static str, date: &'static str, test_status: TestStatus) -> Release {
        Release {
            name,
            date,
            test_status,
            ..self
        }
    }

    const fn with_aliases(self, also: &'static [&'static str]) -> Release {
        Release { also, ..self }
    }
}

const fn built(module: &'static str, with: Option<&'static str>) -> TestStatus {
    TestStatus::Built { module, with }
}

const fn inspected(closest_buildable: &'static str) -> TestStatus {
    TestStatus::Inspected {
        release: closest_buildable,
    }
}

const fn tested_once(closest_buildable: &'static str) -> TestStatus {
    TestStatus::TestedOnce {
        release: closest_buildable,
    }
}
