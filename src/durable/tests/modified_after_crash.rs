//! Recovery when the directory was modified after the crash: users removed files, the volume was
//! copied, or servers started.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::sync::LazyLock;
use std::time::SystemTime;

use super::*;

/// Something that happens to the output directory between a crash and the next command.
#[derive(Debug, Clone, Copy)]
enum Interference {
    Nothing,
    /// Kubernetes assigns the volume to a pod's `fsGroup`.
    ApplyFsGroup,
    /// A server starts on this directory, and creates it if it is missing.
    StartServer(&'static str),
    /// This file in the stage is written again, if it exists.
    RewriteInStage(&'static str),
    RemoveFromStage(&'static [&'static str]),
    RemoveLive(&'static str),
    /// A user copies the old version of `a` back from the stage, and removes the new version.
    CopyOldVersionBack,
    /// This directory is removed, and a server creates it again.
    RecreateLive(&'static str),
}

/// Interference after which a replacement can always be completed or rolled back.
const HARMLESS: [Interference; 10] = [
    Interference::Nothing,
    Interference::ApplyFsGroup,
    Interference::StartServer("b"),
    Interference::StartServer("a"),
    Interference::RemoveFromStage(&["new/a/db"]),
    Interference::RewriteInStage("new/empty/db"),
    Interference::RemoveFromStage(&["new/stays/db"]),
    Interference::RemoveFromStage(&["old/a/db"]),
    Interference::RemoveFromStage(&["old/cluster.json"]),
    Interference::RemoveFromStage(&["old"]),
];

/// Interference that can make both directions impossible.
const HARMFUL: [Interference; 7] = [
    Interference::RemoveFromStage(&["new"]),
    Interference::RemoveFromStage(&["new", "old"]),
    Interference::RemoveFromStage(&["journal.json"]),
    Interference::RemoveLive("a"),
    Interference::RemoveLive("stays"),
    Interference::CopyOldVersionBack,
    Interference::RecreateLive("a"),
];

impl Interference {
    fn apply(self, root: &Path, stage: &Path) {
        match self {
            Interference::Nothing => {}
            Interference::ApplyFsGroup => make_group_writable(root),
            Interference::StartServer(name) => start_server(&root.join(name)),
            Interference::RewriteInStage(path) => {
                if stage.join(path).exists() {
                    fs::write(stage.join(path), "new").unwrap();
                }
            }
            Interference::RemoveFromStage(paths) => {
                for path in paths {
                    remove_if_present(&stage.join(path));
                }
            }
            Interference::RemoveLive(name) => remove_if_present(&root.join(name)),
            Interference::CopyOldVersionBack => {
                if stage.join("old/a").exists() {
                    remove_if_present(&stage.join("new/a"));
                    remove_if_present(&root.join("a"));
                    copy_like_tar(&stage.join("old/a"), &root.join("a"));
                }
            }
            Interference::RecreateLive(name) => {
                remove_if_present(&root.join(name));
                start_server(&root.join(name));
            }
        }
    }
}

/// Changes modes recursively, as Kubernetes does for a pod's `fsGroup`.
fn make_group_writable(path: &Path) {
    let mode = fs::metadata(path).unwrap().permissions().mode();
    if !path.is_dir() {
        set_mode(path, mode | 0o660);
        return;
    }
    set_mode(path, mode | 0o2770);
    for entry in fs::read_dir(path).unwrap() {
        make_group_writable(&entry.unwrap().path());
    }
}

/// Simulates a server that writes to the file `path`, if the file exists.
fn append_if_present(path: &Path) {
    if let Ok(text) = fs::read_to_string(path) {
        fs::write(path, text + ", used").unwrap();
    }
}

fn remove_if_present(path: &Path) {
    let _ = if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    };
}

/// Simulates the start of op-conductor, which creates its state if the directory is missing.
fn start_server(directory: &Path) {
    if !directory.exists() {
        fs::create_dir(directory).unwrap();
        fs::write(directory.join("db"), "node").unwrap();
    }
}

/// Sets the modification time of a file, in seconds since the Unix epoch.
fn set_mtime(path: &Path, seconds: u64) {
    let file = fs::File::options().write(true).open(path).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
        .unwrap();
}

/// Copies a tree with its modes, and truncates times to seconds. Running `tar` itself is not an
/// option, because a child process would inherit the locks of concurrent tests.
fn copy_like_tar(from: &Path, to: &Path) {
    let metadata = fs::metadata(from).unwrap();
    if metadata.is_dir() {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap() {
            let name = entry.unwrap().file_name();
            copy_like_tar(&from.join(&name), &to.join(&name));
        }
    } else {
        fs::copy(from, to).unwrap();
        set_mtime(to, u64::try_from(metadata.mtime()).unwrap());
    }
    fs::set_permissions(to, metadata.permissions()).unwrap();
}

/// Copies a directory, which gives all its files new inodes.
fn copy_volume(original: &TempDir) -> TempDir {
    let copy = scratch_dir();
    copy_like_tar(original.path(), copy.path());
    copy
}

/// A point at which [`replace`] crashes.
#[derive(Debug, Clone, Copy)]
struct CrashPoint {
    step: usize,
    exchange: Exchange,
}

impl CrashPoint {
    /// Returns the directory that the crash leaves, or `None` if the replacement completes first.
    fn reproduce(self) -> Option<TempDir> {
        let dir = scratch_dir_with(&old_state());
        // The old files must differ from the new ones in their modification times.
        for path in old_state().keys().filter(|path| !path.ends_with('/')) {
            set_mtime(&dir.path().join(path), 1_000_000_000);
        }
        match replace(crash_at(self.step, self.exchange), dir.path()) {
            Ok(_) => None,
            Err(_) => Some(dir),
        }
    }
}

/// The crash points that leave a committed replacement unfinished. Points that leave the same files
/// as an earlier one, such as those after a sync, are omitted.
static CRASH_POINTS: LazyLock<Vec<CrashPoint>> = LazyLock::new(|| {
    let mut distinct_trees = BTreeSet::new();
    let mut points = Vec::new();
    let mut unfinished_count = 0;
    for exchange in Exchange::ALL {
        for step in 0.. {
            let point = CrashPoint { step, exchange };
            let Some(dir) = point.reproduce() else { break };
            let Some(stage) = find_partial_stage(dir.path()) else {
                continue;
            };
            unfinished_count += 1;
            if distinct_trees.insert(read_normalized_tree(dir.path(), &stage)) {
                points.push(point);
            }
        }
    }
    assert!(
        unfinished_count > 40 && points.len() > 15,
        "{unfinished_count}: {points:?}"
    );
    points
});

/// Reads `root` without the parts that differ between runs: the name of the stage and the content
/// of the journal.
fn read_normalized_tree(root: &Path, stage: &Path) -> FileTree {
    let stage_name = stage.file_name().unwrap().to_str().unwrap();
    let mut tree = FileTree::new();
    for (path, mut text) in read_tree(root) {
        if path.ends_with("journal.json") {
            text.clear();
        }
        tree.insert(path.replace(stage_name, "stage"), text);
    }
    tree
}

/// Returns whether the live entries are not a mix of old and new. Files that a user or a server
/// created count as neither.
fn is_consistent(tree: &FileTree) -> bool {
    let contents: Vec<&String> = [
        "a/db",
        "b/db",
        "empty/db",
        "stays/db",
        "stays/more",
        "cluster.json",
    ]
    .into_iter()
    .filter_map(|path| tree.get(path))
    .collect();
    let has_new = contents.iter().any(|text| text.starts_with("new"));
    let has_old = contents.iter().any(|text| text.starts_with("old"));

    // These entries have no old version, so their absence counts as old.
    let lacks_added_entry = !tree.contains_key("b/")
        || !tree.contains_key("empty/db")
        || (tree.contains_key("stays/") && !tree.contains_key("stays/more"));
    !(has_new && (has_old || lacks_added_entry))
}

/// Returns the sorted file contents that must never be lost. The journal and the unmodified new
/// files are excluded, because they can be written again.
fn irreplaceable_contents(tree: &FileTree) -> Vec<&str> {
    let mut contents: Vec<&str> = tree
        .values()
        .map(String::as_str)
        .filter(|text| !text.is_empty() && *text != "new" && !text.starts_with('{'))
        .collect();
    contents.sort_unstable();
    contents
}

/// Executes the `mv` command on the last line of an [`Error::Altered`] message.
fn run_suggested_mv(error: &Error) {
    let message = error.to_string();
    let command = message.lines().last().unwrap().trim_start();
    let ["mv ", from, " ", to, ""] = command.split('\'').collect::<Vec<_>>()[..] else {
        panic!("{command}")
    };
    fs::rename(from, to).unwrap();
}

/// Runs recovery, and asserts that the state ends up consistent with nothing lost. If recovery
/// refuses, follows its advice and repeats the replacement. Returns whether it refused.
fn recover_or_follow_advice(root: &Path, case: &str) -> bool {
    let before = read_tree(root);
    let is_refused = match recover(Disk::default(), root) {
        Ok(_) => false,
        Err(error @ Error::Altered { .. }) => {
            assert_eq!(read_tree(root), before, "{case}: a refusal changes nothing");
            run_suggested_mv(&error);
            replace(Disk::default(), root).unwrap();
            true
        }
        Err(error) => panic!("{case}: {error:?}"),
    };

    let after = read_tree(root);
    assert!(is_consistent(&after), "{case}: {after:#?}");
    assert_eq!(
        irreplaceable_contents(&after),
        irreplaceable_contents(&before),
        "{case}: nothing is lost"
    );
    assert_eq!(find_pending_replacements(root).unwrap(), [], "{case}");
    is_refused
}

/// Applies `interference` to a crashed directory and recovers it. Returns whether recovery refused.
fn is_refused_after(interference: Interference, dir: &TempDir, case: &str) -> bool {
    let stage = find_partial_stage(dir.path()).unwrap();
    interference.apply(dir.path(), &stage);
    recover_or_follow_advice(dir.path(), &format!("{case}, then {interference:?}"))
}

/// Returns whether the crash happened after all files had left the `new/` directory.
fn is_fully_swapped(dir: &TempDir) -> bool {
    let stage = find_partial_stage(dir.path()).unwrap();
    read_tree(&stage.join("new"))
        .keys()
        .all(|path| path.ends_with('/'))
}

#[test]
fn harmless_interference_does_not_block_recovery() {
    for point in CRASH_POINTS.iter() {
        let original = point.reproduce().unwrap();
        for interference in HARMLESS {
            let is_refused = is_refused_after(
                interference,
                &point.reproduce().unwrap(),
                &format!("{point:?}"),
            );
            assert!(!is_refused, "{point:?}, {interference:?}");

            // Once the old versions are gone, a copy does not allow a modified new version to be
            // identified.
            let is_copy_refused = is_refused_after(
                interference,
                &copy_volume(&original),
                &format!("copy of {point:?}"),
            );
            assert!(
                !is_copy_refused || is_fully_swapped(&original),
                "copy of {point:?}, {interference:?}"
            );
        }
    }
}

#[test]
fn harmful_interference_is_recovered_or_refused_with_advice() {
    let originals: Vec<TempDir> = CRASH_POINTS
        .iter()
        .map(|point| point.reproduce().unwrap())
        .collect();
    for interference in HARMFUL {
        let mut was_refused = false;
        let mut was_copy_refused = false;
        for (point, original) in CRASH_POINTS.iter().zip(&originals) {
            was_refused |= is_refused_after(
                interference,
                &point.reproduce().unwrap(),
                &format!("{point:?}"),
            );
            was_copy_refused |= is_refused_after(
                interference,
                &copy_volume(original),
                &format!("copy of {point:?}"),
            );
        }
        assert!(was_refused, "{interference:?} was never refused");
        assert!(
            was_copy_refused,
            "{interference:?} was never refused in a copy"
        );
    }
}

/// The log entries that a server has acknowledged since the crash may exist nowhere else.
#[test]
fn file_modified_after_crash_stays_live() {
    for point in CRASH_POINTS.iter() {
        for name in ["a/db", "cluster.json"] {
            for is_copy in [false, true] {
                let mut dir = point.reproduce().unwrap();
                if is_copy {
                    dir = copy_volume(&dir);
                }
                let path = dir.path().join(name);
                append_if_present(&path);
                let modified = fs::read_to_string(&path).ok();

                let case = format!("{point:?}, copy {is_copy}, then {name} was modified");
                if recover_or_follow_advice(dir.path(), &case) {
                    assert!(is_copy, "{case}");
                } else if let Some(modified) = modified {
                    assert_eq!(read_text(&path), modified, "{case}");
                }
            }
        }
    }
}

#[test]
fn error_while_recovering_modified_state_loses_nothing() {
    // Only every fourth crash point is tested, to save time.
    for point in CRASH_POINTS.iter().step_by(4) {
        for error_step in 0.. {
            let dir = point.reproduce().unwrap();
            append_if_present(&dir.path().join("a/db"));
            let before = read_tree(dir.path());

            let (disk, step_count) = counting_error_at(error_step, point.exchange);
            let result = recover(disk, dir.path());
            let case = format!("{point:?}, then an error at step {error_step}: {result:?}");
            let has_journal = find_partial_stage(dir.path()).is_some();
            assert!(
                has_journal || is_consistent(&read_tree(dir.path())),
                "{case}"
            );

            recover(Disk::default(), dir.path()).unwrap();
            let after = read_tree(dir.path());
            assert!(is_consistent(&after), "{case}");
            assert_eq!(
                irreplaceable_contents(&after),
                irreplaceable_contents(&before),
                "{case}"
            );
            if step_count.load(Ordering::Relaxed) <= error_step {
                break;
            }
        }
    }
}

/// Reads a directory or a file. Returns `None` if `path` does not exist.
fn read_entry(path: &Path) -> Option<FileTree> {
    if path.is_dir() {
        return Some(read_tree(path));
    }
    let text = fs::read_to_string(path).ok()?;
    Some(file_tree(&[("", &text)]))
}

/// Commands run their safety checks before recovery, so they must see the state that it produces.
#[test]
fn located_version_is_the_result_of_recovery() {
    let names = [
        "a",
        "b",
        "empty",
        "stays/db",
        "stays/more",
        "cluster.json",
        "foreign",
    ];
    for point in CRASH_POINTS.iter() {
        for forces_rollback in [false, true] {
            let dir = point.reproduce().unwrap();
            if forces_rollback {
                remove_if_present(&first_stage(dir.path()).join("new/cluster.json"));
            }

            let mut root = open_root(dir.path()).unwrap();
            let predicted = names.map(|name| read_entry(&root.locate_after_recovery(name)));
            root.recover(&mut lock_nothing).unwrap();
            let actual = names.map(|name| read_entry(&dir.path().join(name)));
            assert_eq!(predicted, actual, "{point:?}, rollback {forces_rollback}");
        }
    }
}
