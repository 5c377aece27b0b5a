//! Casts the variants of each enum without fields to integers, as a program does that exports them as metrics.
//!
//! The assertions are evaluated at compile time. If one fails, move the new variant to the end of its enum.

use std::error::Error;

/// Asserts that the variants have the discriminants 0, 1, 2 and so on, in the given order.
macro_rules! assert_discriminants {
    ($module:ident $(:: $name:ident)+ { $($variant:ident),+ $(,)? }) => {
        const _: () = {
            type Enum = op_conductor_init::$module $(:: $name)+;
            let discriminants = [$(Enum::$variant as usize),+];
            let mut position = 0;
            while position < discriminants.len() {
                assert!(discriminants[position] == position, "a released discriminant has changed");
                position += 1;
            }
        };
    };
}

assert_discriminants!(backup::Layout { Node, Nodes });
assert_discriminants!(backup::Form { Directory, Archive });
assert_discriminants!(bolt::PageKind { Branch, Leaf, Meta, Freelist });
assert_discriminants!(bolt::PageUse { Meta, Freelist, Branch, Leaf, Overflow, Free, Lost, Damaged });
assert_discriminants!(cluster::SpecField { Nodes, ServerIds, Nonvoters, InitialLeader, InitialTerm });
assert_discriminants!(cluster::Election { Named, Open });
#[cfg(feature = "gate")]
assert_discriminants!(gate::testing::ChainHead { Seeded, Parent, Child });
#[cfg(feature = "gate")]
assert_discriminants!(gate::testing::State { Follower, Candidate, Leader, Shutdown });
#[cfg(feature = "gate")]
assert_discriminants!(gate::Stack { Stub, Real });
#[cfg(feature = "gate")]
assert_discriminants!(gate::Status { Passed, Failed, Skipped, Unknown });
assert_discriminants!(generate::Change { Written, Unchanged, Skipped });
assert_discriminants!(payload::RightHash { ForAll, OnlyAsIsthmus });
assert_discriminants!(payload::Version { V1, V2, V3, V4 });
assert_discriminants!(raft::EntryForm { Usual, NewTime, WithoutTime, GoTool, Other });
assert_discriminants!(recover::Change { Written, Unchanged, GoneOn });
assert_discriminants!(recover::History { Ran, Generated, Recovered, Empty });
assert_discriminants!(recover::WhichHead { Highest, Last });
assert_discriminants!(recover::Origin { Directory, Backup, Collected });
assert_discriminants!(report::Severity { Note, Warning, Error });
assert_discriminants!(salvage::Origin { LostPages, StateBefore, LastState });
assert_discriminants!(salvage::WhichLog { Newest, Older });
assert_discriminants!(state::StoreWriter { RaftWal, Etcd, LevelDb, Badger, Lmdb, Sqlite, ConductorRs, Unknown });
assert_discriminants!(state::Depth { Content, Pages, Structure });
assert_discriminants!(state::PageWriter { Transactions, Packed, Created });

pub fn main() -> Result<(), Box<dyn Error>> {
    Ok(())
}
