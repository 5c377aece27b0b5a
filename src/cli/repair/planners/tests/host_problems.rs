//! Repairs outside the Raft state: permissions and corrupt backups.

use std::fs;

use super::{Fixture, dir};
use crate::cli::repair::step;
use crate::report::{Finding, FindingId};
use crate::state::dir::BACKUP_MARKER_FILES;
use crate::verify::{Repair, User};

#[test]
fn owner_is_changed_only_for_inaccessible_servers_and_a_known_user() {
    let user = User {
        uid: 1000,
        gids: vec![1000],
    };
    for (conductor_user, fix) in [
        (Some(&user), step::change_owner(&dir("b"), &user)),
        (None, step::follow_all_hints()),
    ] {
        let mut fixture = Fixture::healthy();
        fixture.invocation.conductor_user = conductor_user;
        fixture.report.findings = vec![
            Finding::warning(FindingId::FilesNotAccessible, "made up").in_node("a"),
            Finding::error(FindingId::FilesNotAccessible, "made up").in_node("b"),
            Finding::error(FindingId::FileTooLong, "made up").in_node("c"),
        ];
        assert_eq!(
            fixture.plan(&Repair::FixPermissions).steps,
            [fix, fixture.context().verify_again()]
        );
    }
}

#[test]
fn corrupt_backup_is_verified_as_a_whole_and_taken_again() {
    let root = tempfile::tempdir().unwrap();
    let backup = root.path().join("backup");
    let archive = root.path().join("backup.tar.gz");
    fs::create_dir(&backup).unwrap();
    for name in BACKUP_MARKER_FILES {
        fs::write(backup.join(name), "").unwrap();
    }
    fs::write(&archive, "").unwrap();

    for (state_dirs, expected) in [
        ([backup.clone()], Some(backup.as_path())),
        ([backup.join("a")], Some(backup.as_path())),
        ([archive.clone()], Some(archive.as_path())),
        ([root.path().join("state")], None),
    ] {
        let mut fixture = Fixture::healthy();
        fixture.invocation.command.state_dirs = &state_dirs;
        assert_eq!(
            fixture.plan(&Repair::ReplaceBackup).steps,
            [step::verify_backup(expected), step::create_backup()]
        );
    }
}
