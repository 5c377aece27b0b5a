//! Decides the rule for permissions. Each case replaces the state of one layout as one caller, and
//! asks the kernel which users can use the databases and their directories before and after.
//!
//! 1. The former owner can write to every new database and directory, or the command has refused and
//!    changed nothing. `--owner` overrides this.
//! 2. If any other user has lost access, the command has warned, also in its JSON output.
//! 3. No user has gained access, except as src/state/replacement/access.rs says.
//! 4. A caller who can write to all of the state is not refused.
//!
//! As an exception to 2 and 3, a directory may pass to the owner of its databases without a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::thread;

use tempfile::TempDir;

use crate::common::copy_executable;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{launcher, program_path};
use crate::common::state::{V3_PAYLOAD_PATH, create_test_cluster};

const ROOT: u32 = 0;
/// op-conductor's user.
const SERVICE: u32 = 4711;
const OPERATOR: u32 = 4712;
/// A user whom the access control lists allow to read.
const READER: u32 = 4713;
const BYSTANDER: u32 = 4714;
/// The group of the files. The primary group of each user has that user's id.
const GROUP: u32 = 4720;

/// A user, and one supplementary group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Identity(u32, u32);

impl Identity {
    fn command_prefix(self) -> String {
        let Identity(uid, gid) = self;
        format!("setpriv --reuid {uid} --regid {uid} --groups {gid}")
    }
}

/// The identities whose access is observed. The last three are in the primary group of a caller.
const OBSERVED: [Identity; 9] = [
    Identity(SERVICE, SERVICE),
    Identity(SERVICE, GROUP),
    Identity(OPERATOR, OPERATOR),
    Identity(OPERATOR, GROUP),
    Identity(READER, READER),
    Identity(BYSTANDER, GROUP),
    Identity(BYSTANDER, ROOT),
    Identity(BYSTANDER, SERVICE),
    Identity(BYSTANDER, OPERATOR),
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Caller {
    Root,
    RootWithOwnerFlag,
    RootWithoutCapabilities,
    User(Identity),
}

const CALLERS: [Caller; 7] = [
    Caller::Root,
    Caller::RootWithOwnerFlag,
    Caller::RootWithoutCapabilities,
    Caller::User(Identity(SERVICE, SERVICE)),
    Caller::User(Identity(SERVICE, GROUP)),
    Caller::User(Identity(OPERATOR, OPERATOR)),
    Caller::User(Identity(OPERATOR, GROUP)),
];

impl Caller {
    fn command_prefix(self) -> String {
        match self {
            Caller::Root | Caller::RootWithOwnerFlag => String::new(),
            Caller::RootWithoutCapabilities => {
                "setpriv --bounding-set -all --inh-caps -all --clear-groups".to_owned()
            }
            Caller::User(identity) => identity.command_prefix(),
        }
    }

    /// Returns the command line that runs the program with `arguments`.
    fn command_line(self, arguments: &str) -> String {
        let line = format!("{} ./tool {arguments} --json", self.command_prefix());
        if self == Caller::RootWithOwnerFlag {
            return format!("{line} --owner {OPERATOR}:{OPERATOR}");
        }
        line
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Lists {
    None,
    /// Every file and directory has entries for the service, the operator and the reader.
    Access,
    /// The directories also pass those entries on to new files.
    AccessAndDefault,
}

/// The part of the state that is gone when the command runs.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Loss {
    Nothing,
    FilesOfOneServer,
    DirectoryOfOneServer,
    /// Only the empty directory of the server `a` remains.
    AllDatabases,
}

impl Loss {
    fn script(self) -> &'static str {
        match self {
            Loss::Nothing => "",
            Loss::FilesOfOneServer => "rm -r state/a/*",
            Loss::DirectoryOfOneServer => "rm -r state/a",
            Loss::AllDatabases => "rm -r state/a/* state/b state/c",
        }
    }

    /// Returns the commands that can replace the remaining state.
    fn commands(self) -> &'static [&'static str] {
        const COMMANDS: [&str; 6] = [
            "generate --nodes a=a.example:50050,b=b.example:50050,c=c.example:50050 \
             --initial-leader a --unsafe-head head --output-dir state --force --initial-term 5",
            "restore backup state --force",
            "recover apply plan state",
            "restore backup state/a --node a --force",
            "compact state --in-place",
            "salvage state/a --in-place",
        ];
        if self == Loss::Nothing {
            &COMMANDS
        } else {
            &COMMANDS[..3]
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Layout {
    file_owner: u32,
    directory_owner: u32,
    /// The permissions of the group and of others, as `chmod` takes them.
    mode: &'static str,
    lists: Lists,
    has_setgid: bool,
}

impl Layout {
    /// Returns the layouts with these owners.
    fn with_owners(file_owner: u32, directory_owner: u32) -> Vec<Layout> {
        let mut layouts = Vec::new();
        for mode in ["go=", "g=rX,o=", "g=rwX,o=", "go=rwX"] {
            for (lists, has_setgid) in [
                (Lists::None, false),
                (Lists::None, true),
                (Lists::Access, false),
                (Lists::AccessAndDefault, true),
            ] {
                // A list adds nothing to files that every user may write.
                if mode != "go=rwX" || lists == Lists::None {
                    layouts.push(Layout {
                        file_owner,
                        directory_owner,
                        mode,
                        lists,
                        has_setgid,
                    });
                }
            }
        }
        layouts
    }

    /// Returns the script that gives `state` this layout.
    fn script(self) -> String {
        let Layout {
            file_owner,
            directory_owner,
            mode,
            ..
        } = self;
        let mut script = format!(
            "chown -R {file_owner}:{GROUP} state; chown {directory_owner} state state/*/
             chmod -R {mode} state\n"
        );
        if self.has_setgid {
            script += "chmod g+s state state/*/\n";
        }
        let entries = format!("u:{SERVICE}:rwX,u:{OPERATOR}:rwX,u:{READER}:rX");
        if self.lists != Lists::None {
            script += &format!("setfacl -R -m {entries} state\n");
        }
        if self.lists == Lists::AccessAndDefault {
            script += &format!("setfacl -d -m {entries} state state/*/\n");
        }
        script
    }
}

/// The permissions that one identity has, such as `state/a/raft-log.db w`.
type Rights = BTreeSet<String>;

/// A directory with the program and its inputs.
struct Host(TempDir);

impl Host {
    fn new() -> Host {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
        create_test_cluster(dir.path());
        // Other users may be unable to reach the build directory.
        copy_executable(program_path(), dir.path().join("tool"));
        fs::copy(V3_PAYLOAD_PATH, dir.path().join("head")).unwrap();
        let host = Host(dir);
        host.expect_success(
            "./tool recover plan state --output plan --allow RECOVER-001
             for server in state/*/; do mkdir -m 700 $server/snapshots; done
             chmod a+r plan head; mv state generated",
        );
        host
    }

    fn run(&self, script: &str) -> RunOutput {
        let mut shell = launcher("sh");
        shell.current_dir(self.0.path()).args(["-ec", script]);
        shell.capture()
    }

    #[track_caller]
    fn expect_success(&self, script: &str) -> String {
        self.run(script).expect_exit(0).stdout
    }

    /// Asks the kernel what each observed identity may do with each database, and with the directories
    /// in which op-conductor creates files.
    fn observe(&self) -> BTreeMap<Identity, Rights> {
        // op-conductor creates a missing `snapshots`, which takes the rights to the server's directory.
        const PROBE: &str = "for server in state/a state/b state/c; do
            for name in raft-log.db raft-stable.db . snapshots; do
                path=$server/$name
                if test $name = snapshots && ! test -e $path; then path=$server/.; fi
                for right in r w; do
                    if test -$right $path; then echo $server/$name $right; fi
                done
            done; done; echo end";
        let probes = OBSERVED.map(|user| format!("{} sh -c '{PROBE}'", user.command_prefix()));
        let output = self.expect_success(&probes.join("\n"));
        let rights = output
            .split("end\n")
            .map(|lines| lines.lines().map(str::to_owned).collect());
        OBSERVED.into_iter().zip(rights).collect()
    }

    /// Returns whether `caller` can write to the paths that `pattern` matches.
    fn can_write(&self, caller: Caller, pattern: &str) -> bool {
        let prefix = caller.command_prefix();
        let script = format!("for path in {pattern}; do {prefix} test -w $path; done");
        self.run(&script).status.success()
    }
}

/// Lists the identity and the attributes of everything that a command may replace.
const LIST_STATE: &str = "find state/* -printf '%p %i %s %U:%G %m\\n'";

#[derive(Debug)]
struct Case {
    layout: Layout,
    loss: Loss,
    caller: Caller,
    command: &'static str,
}

impl Case {
    /// Runs the command, and its undo if the state was intact. Returns the violated rules. `before`
    /// is the access that the state gave before the loss.
    fn run(&self, host: &Host, before: &BTreeMap<Identity, Rights>) -> Vec<String> {
        let listing = host.expect_success(&format!(
            "rm -rf state; cp -a intact state; {}\n{LIST_STATE}",
            self.loss.script()
        ));
        let output = host.run(&self.caller.command_line(self.command));
        if !output.status.success() {
            if host.expect_success(LIST_STATE) != listing {
                return vec![format!("the refusal has changed the state: {output}")];
            }
            if self.caller != Caller::RootWithoutCapabilities
                && host.can_write(self.caller, "state/*/ $(find state -type f)")
            {
                return vec![format!("the refusal is needless: {output}")];
            }
            return Vec::new();
        }

        let mut has_warned = is_warning(&output);
        let mut violations = self.compare(before, &host.observe(), has_warned);
        if self.loss == Loss::Nothing && self.command.starts_with("restore backup state ") {
            let result = output.json();
            let undo = format!("restore {} --force", result["replaced"].as_str().unwrap());
            let undone = host.run(&self.caller.command_line(&undo));
            has_warned |= undone.status.success() && is_warning(&undone);
            let after_undo = self.compare(before, &host.observe(), has_warned);
            violations.extend(after_undo.iter().map(|text| format!("undo: {text}")));
        }
        violations
    }

    fn compare(
        &self,
        before: &BTreeMap<Identity, Rights>,
        after: &BTreeMap<Identity, Rights>,
        has_warned: bool,
    ) -> Vec<String> {
        let mut violations = Vec::new();
        for user in OBSERVED {
            let mut lost = before[&user].difference(&after[&user]);
            if let Some(right) = lost.find(|right| !self.may_lose(user, right, has_warned)) {
                violations.push(format!("{user:?} has lost {right}"));
            }
            let mut gained = after[&user].difference(&before[&user]);
            if let Some(right) = gained.find(|right| !self.is_passed_on(user, right))
                && !self.may_gain(user)
            {
                violations.push(format!("{user:?} has gained {right}"));
            }
        }
        violations
    }

    /// Returns the owner of the databases of the server that has `right`, or else of its directory.
    fn former_owner(&self, right: &str) -> u32 {
        let has_only_directory = match self.loss {
            Loss::Nothing | Loss::DirectoryOfOneServer => false,
            Loss::FilesOfOneServer => right.starts_with("state/a/"),
            Loss::AllDatabases => true,
        };
        if has_only_directory {
            self.layout.directory_owner
        } else {
            self.layout.file_owner
        }
    }

    /// Returns whether `right` concerns a directory that passes from its owner to the owner of its
    /// databases, and the identity is one of the two.
    fn is_passed_on(&self, Identity(uid, _): Identity, right: &str) -> bool {
        let owners = [self.layout.directory_owner, self.layout.file_owner];
        owners[0] != owners[1] && owners.contains(&uid) && !right.contains(".db ")
    }

    fn may_lose(&self, user: Identity, right: &str, has_warned: bool) -> bool {
        let Identity(uid, _) = user;
        let is_former_owner = uid == self.former_owner(right);
        if self.caller == Caller::RootWithOwnerFlag && uid == self.layout.file_owner {
            return true;
        }
        // Without any database, nothing shows which other users had access.
        !is_former_owner
            && (has_warned || self.loss == Loss::AllDatabases || self.is_passed_on(user, right))
    }

    /// Returns whether the manual allows this identity to gain access.
    fn may_gain(&self, Identity(uid, gid): Identity) -> bool {
        let layout = self.layout;
        let is_restore = self.command.starts_with("restore");
        // The caller, the requested owner or the owner of an emptied directory gets the files.
        let is_new_owner = match self.caller {
            Caller::User(Identity(caller_uid, _)) => uid == caller_uid,
            Caller::RootWithOwnerFlag => uid == OPERATOR || (is_restore && gid == OPERATOR),
            Caller::Root | Caller::RootWithoutCapabilities => false,
        };
        let owns_empty_directory = self.loss != Loss::Nothing && uid == layout.directory_owner;
        // A caller in the files' group shares the files of another user with that group.
        let is_shared_group = gid == GROUP
            && layout.lists == Lists::None
            && self.caller == Caller::User(Identity(OPERATOR, GROUP));
        // Without any database, `restore` takes the modes from the backup.
        let has_mode_of_backup = is_restore && self.loss == Loss::AllDatabases;
        is_new_owner || owns_empty_directory || is_shared_group || has_mode_of_backup
    }
}

/// Returns whether the command has warned of lost access on standard error and in its JSON output.
fn is_warning(output: &RunOutput) -> bool {
    const PHRASE: &str = "may lose access";
    output.stderr.contains(PHRASE) && output.json()["warnings"].to_string().contains(PHRASE)
}

/// Runs every `stride`-th case.
fn check_matrix(stride: usize) {
    thread::scope(|scope| {
        for (file_owner, directory_owner) in [(SERVICE, SERVICE), (ROOT, ROOT), (SERVICE, OPERATOR)]
        {
            let layouts = Layout::with_owners(file_owner, directory_owner);
            scope.spawn(move || check_layouts(&layouts, stride));
        }
    });
}

fn check_layouts(layouts: &[Layout], stride: usize) {
    let host = Host::new();
    let mut case_count: usize = 0;
    let mut failure_count = 0;
    for &layout in layouts {
        host.expect_success(&format!(
            "rm -rf state intact backup; cp -a generated state\n{}
             ./tool backup state backup --archive --quiet; chmod -R a+rX backup; cp -a state intact",
            layout.script()
        ));
        let before = host.observe();
        let mut callers = CALLERS.to_vec();
        callers.retain(|caller| host.can_write(*caller, "state"));
        for case in cases(layout, &callers) {
            case_count += 1;
            if !case_count.is_multiple_of(stride) {
                continue;
            }
            let violations = case.run(&host, &before);
            if !violations.is_empty() {
                println!("{case:?}\n    {}", violations.join("\n    "));
                failure_count += 1;
            }
        }
    }
    println!("{} cases", case_count / stride);
    assert_eq!(failure_count, 0, "cases have failed");
}

fn cases(layout: Layout, callers: &[Caller]) -> Vec<Case> {
    let mut cases = Vec::new();
    for loss in [
        Loss::Nothing,
        Loss::FilesOfOneServer,
        Loss::DirectoryOfOneServer,
        Loss::AllDatabases,
    ] {
        for &caller in callers {
            for &command in loss.commands() {
                // The commands that work in place have no `--owner`.
                if caller != Caller::RootWithOwnerFlag || !command.ends_with("--in-place") {
                    cases.push(Case {
                        layout,
                        loss,
                        caller,
                        command,
                    });
                }
            }
        }
    }
    cases
}

/// Returns a host with a backup of op-conductor's state, on which `user` has `rights`.
fn host_with_backup(user: u32, rights: &str) -> Host {
    let host = Host::new();
    host.expect_success(&format!(
        "cp -a generated state; chown -R {SERVICE}:{SERVICE} state
         setfacl -R -m u:{user}:{rights} state
         ./tool backup state backup --archive --quiet; chmod -R a+rX backup"
    ));
    host
}

#[test]
#[ignore = "extended: needs root and setfacl"]
fn directory_that_root_has_created_again_gets_the_access_of_the_other_servers() {
    let host = host_with_backup(READER, "rX");
    let before = host.observe();

    host.expect_success("rm -r state/b; mkdir -m 755 state/b; ./tool restore backup state --force");

    assert_eq!(host.observe(), before);
}

#[test]
#[ignore = "extended: needs root and setfacl"]
fn lost_server_of_root_gets_the_group_of_the_other_servers() {
    let host = Host::new();
    host.expect_success(&format!(
        "cp -a generated state; chown -R {ROOT}:{GROUP} state; chmod -R g=rX,o= state
         ./tool backup state backup --archive --quiet"
    ));
    let before = host.observe();

    host.expect_success("rm -r state/a; ./tool restore backup state --force");

    assert_eq!(host.observe(), before);
}

#[test]
#[ignore = "extended: needs root and setfacl"]
fn directory_that_the_caller_has_created_again_gives_a_warning() {
    let host = host_with_backup(OPERATOR, "rwX");
    let operator = Identity(OPERATOR, OPERATOR).command_prefix();

    let output = host.run(&format!(
        "rm -r state/b; {operator} mkdir state/b
         {operator} ./tool restore backup state --force --json"
    ));

    assert!(is_warning(&output.expect_exit(0)));
}

#[test]
#[ignore = "extended: needs root and setfacl"]
fn unrelated_server_in_a_sticky_directory_passes_on_no_access() {
    let host = host_with_backup(READER, "-");
    let service = Identity(SERVICE, SERVICE).command_prefix();

    let mode = host.expect_success(&format!(
        "mkdir -m 1777 shared; cp -a generated/c shared/other
         chown -R {BYSTANDER} shared/other; chmod -R go=rwX shared/other
         {service} ./tool restore backup shared/a --node a --force --quiet >/dev/null
         stat -c %a shared/a/raft-log.db"
    ));

    assert_eq!(mode.trim(), "600");
}

#[test]
#[ignore = "extended: needs root and setfacl"]
fn access_is_kept_in_a_sample_of_the_cases() {
    // A prime stride reaches every caller and every command.
    check_matrix(13);
}

#[test]
#[ignore = "extended: needs root and setfacl, and runs thousands of commands"]
fn access_is_kept_in_every_case() {
    check_matrix(1);
}
