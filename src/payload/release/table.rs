//! The table of known op-conductor releases.

use super::{Release, TestStatus};
use crate::payload::{Layout, Version};

const V3: &[Version] = &[Version::V3];
const V3_V4: &[Version] = &[Version::V3, Version::V4];

/// The first tag. Each of the following constants is a change of the dependencies or of the payload
/// versions. history.rs has the features and the faults.
const FIRST: Release = Release {
    name: "v0.0.0-rc.1",
    date: "2024-05",
    also: &[],
    raft: "1.6.1",
    store: "bolt 1.3.1",
    reads: V3,
    newest_layout: Layout::V3,
    test_status: inspected("v0.1.0-rc.1"),
    row_name: "v0.0.0-rc.1",
};
const PRE_VOTE: Release = Release {
    raft: "1.7.0",
    ..FIRST
};
const BBOLT: Release = Release {
    raft: "1.7.1",
    store: "bbolt 1.3.5",
    ..PRE_VOTE
};
const ISTHMUS: Release = Release {
    raft: "1.7.2",
    reads: V3_V4,
    newest_layout: Layout::V4,
    ..BBOLT
};
const RAFT_1_7_3: Release = Release {
    raft: "1.7.3",
    ..ISTHMUS
};
const BBOLT_1_3_6: Release = Release {
    store: "bbolt 1.3.6",
    ..RAFT_1_7_3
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
    BBOLT.tag("v0.2.0", "2024-11", inspected("v0.1.0-rc.1")),
    BBOLT.tag("v0.3.0", "2024-11", tested_once("v0.1.0-rc.1")),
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
    RAFT_1_7_3.tag("v0.5.1-rc.3", "2025-05", inspected("v1.12.2")),
    RAFT_1_7_3.tag("v0.5.1", "2025-05", tested_once("v1.12.2")),
    RAFT_1_7_3.tag("v0.6.0-rc.1", "2025-05", inspected("v0.7.3")),
    RAFT_1_7_3.tag("v0.7.0", "2025-06", inspected("v0.7.3")),
    RAFT_1_7_3.tag("v0.7.1", "2025-06", tested_once("v0.7.3")),
    RAFT_1_7_3.tag("v0.7.2", "2025-08", inspected("v0.7.3")),
    RAFT_1_7_3
        .tag("v0.7.3", "2025-09", built("v1.13.7", None))
        .with_aliases(&["v1.13.7"]),
    RAFT_1_7_3.tag("v0.8.0", "2025-10", inspected("v0.9.3")),
    RAFT_1_7_3
        .tag("v0.9.0", "2025-10", inspected("v0.9.3"))
        .with_aliases(&["v1.14.3"]),
    RAFT_1_7_3.tag("v0.9.1", "2025-12", inspected("v0.9.3")),
    RAFT_1_7_3.tag("v0.9.2", "2026-01", tested_once("v0.9.3")),
    RAFT_1_7_3.tag("v0.9.3-rc.1", "2026-03", inspected("v0.9.3")),
    RAFT_1_7_3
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
    BBOLT_1_3_6.tag("v0.9.5-rc.1", "2026-07", inspected("v1.19.6")),
    BBOLT_1_3_6
        .tag(
            "v1.19.6",
            "2026-09",
            built("v1.19.6", Some("an empty list of well-known chains")),
        )
        .with_aliases(&["v1.19.5"]),
    BBOLT_1_3_6.tag("v0.9.5", "2026-10", inspected("v1.19.6")),
    BBOLT_1_3_6.tag("v0.9.6-rc.1", "2026-10", inspected("v1.19.6")),
    BBOLT_1_3_6.tag("v0.9.6", "2026-10", inspected("v1.19.6")),
    BBOLT_1_3_6.tag("v0.9.7", "2026-10", tested_once("v1.19.6")),
    BBOLT_1_3_6.tag("v0.9.8-rc.1", "2026-11", inspected("v1.19.6")),
    BBOLT_1_3_6.tag("v0.9.8-rc.2", "2026-11", inspected("v1.19.6")),
    BBOLT_1_3_6.tag("v0.9.8", "2026-12", inspected("v1.19.6")),
    BBOLT_1_3_6.tag("v0.9.9-rc.1", "2026-12", inspected("v1.19.6")),
    BBOLT_1_3_6.tag("v0.9.9", "2026-12", tested_once("v1.19.6")),
];

/// Returns the row with this name. Use it only in constants, where a wrong name fails the build.
pub(super) const fn row(name: &str) -> Release {
    KNOWN_RELEASES[position(name)]
}

/// Returns the index of the row with this name, which must exist.
pub(super) const fn position(name: &str) -> usize {
    let mut index = 0;
    while !KNOWN_RELEASES[index].name.eq_ignore_ascii_case(name) {
        index += 1;
    }
    index
}

impl Release {
    /// Describes a tag that has the dependencies and the payload versions of this release.
    const fn tag(self, name: &'static str, date: &'static str, test_status: TestStatus) -> Release {
        Release {
            name,
            date,
            test_status,
            row_name: name,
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
