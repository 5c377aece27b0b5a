//! Casts the enums that 0.5.0 renamed to integers, by their new names. 0.5.0 added no enum without fields.

use std::error::Error;

use op_conductor_init::backup::BackupFormat;
use op_conductor_init::payload::HashMatch;
use op_conductor_init::recover::ServerOutcome;
use op_conductor_init::state::CheckLevel;

pub fn main() -> Result<(), Box<dyn Error>> {
    assert_eq!([BackupFormat::Directory, BackupFormat::Archive].map(|format| format as u8), [0, 1]);
    assert_eq!([HashMatch::ForAll, HashMatch::OnlyAsIsthmus].map(|hash| hash as u8), [0, 1]);
    assert_eq!([CheckLevel::Content, CheckLevel::Pages, CheckLevel::Structure].map(|level| level as u8), [0, 1, 2]);
    let outcomes = [ServerOutcome::Written, ServerOutcome::Unchanged, ServerOutcome::GoneOn];
    assert_eq!(outcomes.map(|outcome| outcome as u8), [0, 1, 2]);

    #[cfg(feature = "gate")]
    {
        use op_conductor_init::gate::testing::RaftState;
        let states = [RaftState::Follower, RaftState::Candidate, RaftState::Leader, RaftState::Shutdown];
        assert_eq!(states.map(|state| state as u8), [0, 1, 2, 3]);
    }
    Ok(())
}
