//! Between a crash and the next command people clean up, volumes are copied, and nodes start.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::sync::LazyLock;
use std::time::SystemTime;

use super::*;

/// A change of the output directory and the stage in it.
type Change = fn(&Path, &Path);

/// Changes after which a replacement can be finished or undone, whenever they come.
const HARMLESS: [(&str, Change); 10] = [
    ("nothing", |_, _| {}),
    ("a volume's group", |root, _| give_to_group(root)),
    ("a node started without b", |root, _| {
        node_starts(&root.join("b"))
    }),
    ("a node started without a", |root, _| {
        node_starts(&root.join("a"))
    }),
    ("a new file was removed", |_, stage| {
        remove(&stage.join("new/a/db"))
    }),
    ("a new file was damaged", |_, stage| {
        let path = stage.join("new/empty/db");
        let _ = path.exists().then(|| fs::write(path, "new").unwrap());
    }),
    ("a new entry was removed", |_, stage| {
        remove(&stage.join("new/stays/db"))
    }),
    ("an old file was removed", |_, stage| {
        remove(&stage.join("old/a/db"))
    }),
    ("an old entry was removed", |_, stage| {
        remove(&stage.join("old/cluster.json"))
    }),
    ("all old ones were removed", |_, stage| {
        remove(&stage.join("old"))
    }),
];

/// Files that are used in their places.
const USED: [&str; 2] = ["a/db", "cluster.json"];

/// Changes that can take what both ways need.
const HARMFUL: [(&str, Change); 7] = [
    ("all new ones were removed", |_, stage| {
        remove(&stage.join("new"))
    }),
    ("all but the journal was removed", |_, stage| {
        ["new", "old"].iter().for_each(|it| remove(&stage.join(it)))
    }),
    ("the journal was removed", |_, stage| {
        remove(&stage.join("journal.json"))
    }),
    ("a was removed", |root, _| remove(&root.join("a"))),
    ("a directory that stays was removed", |root, _| {
        remove(&root.join("stays"))
    }),
    ("an old one was copied back", |root, stage| {
        if stage.join("old/a").exists() {
            remove(&stage.join("new/a"));
            remove(&root.join("a"));
            copy(&stage.join("old/a"), &root.join("a"));
        }
    }),
    ("a was made again", |root, _| {
        remove(&root.join("a"));
        node_starts(&root.join("a"));
    }),
];

/// As Kubernetes does it for a pod's fsGroup.
fn give_to_group(path: &Path) {
    let is_dir = path.is_dir();
    let mode =
        fs::metadata(path).unwrap().permissions().mode() | if is_dir { 0o2770 } else { 0o660 };
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    if is_dir {
        fs::read_dir(path)
            .unwrap()
            .for_each(|entry| give_to_group(&entry.unwrap().path()));
    }
}

fn append(path: &Path) {
    if let Ok(text) = fs::read_to_string(path) {
        fs::write(path, text + ", used").unwrap();
    }
}

fn remove(path: &Path) {
    let _ = if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    };
}

/// As op-conductor does it: what is there is used, what isn't is made.
fn node_starts(directory: &Path) {
    if !directory.exists() {
        fs::create_dir(directory).unwrap();
        fs::write(directory.join("db"), "node").unwrap();
    }
}

/// A directory in which a replacement crashed at step `at`, and whether that was none.
fn crashed(at: usize, exchange: bool) -> (TempDir, bool) {
    let dir = temp_dir();
    write_tree(dir.path(), &old());
    let past = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
    for path in old().keys().filter(|path| !path.ends_with('/')) {
        fs::File::options()
            .write(true)
            .open(dir.path().join(path))
            .unwrap()
            .set_modified(past)
            .unwrap();
    }
    let done = replace(crash_at(at, exchange), dir.path()).is_ok();
    (dir, done)
}

/// As tar does it. (Another process would inherit the locks of the tests beside this one.)
fn copy(from: &Path, to: &Path) {
    let metadata = fs::metadata(from).unwrap();
    if metadata.is_dir() {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap() {
            let name = entry.unwrap().file_name();
            copy(&from.join(&name), &to.join(&name));
        }
    } else {
        fs::copy(from, to).unwrap();
        let seconds = Duration::from_secs(u64::try_from(metadata.mtime()).unwrap());
        fs::File::options()
            .write(true)
            .open(to)
            .unwrap()
            .set_modified(SystemTime::UNIX_EPOCH + seconds)
            .unwrap();
    }
    fs::set_permissions(to, metadata.permissions()).unwrap();
}

/// Whether each entry is what it was, or each what it should be. What a person or a node put there
/// is neither.
fn is_one_state(found: &Tree) -> bool {
    let begins =
        |path: &str, with: &str| found.get(path).is_some_and(|text| text.starts_with(with));
    let names = [
        "a/db",
        "b/db",
        "empty/db",
        "stays/db",
        "stays/more",
        "cluster.json",
    ];
    let is_new = names.iter().any(|path| begins(path, "new"));
    let is_old = names.iter().any(|path| begins(path, "old"));
    // Without an old one there is nothing.
    let all = if found.contains_key("stays/") {
        vec!["b/", "empty/db", "stays/more"]
    } else {
        vec!["b/", "empty/db"]
    };
    let is_missing = all.iter().any(|path| !found.contains_key(*path));
    !(is_new && (is_old || is_missing))
}

/// All texts but those that the replacement wrote, which can be written again.
fn precious(found: &Tree) -> Vec<&str> {
    let is_precious = |text: &&str| !text.is_empty() && *text != "new" && !text.starts_with('{');
    let mut texts: Vec<&str> = found
        .values()
        .map(String::as_str)
        .filter(is_precious)
        .collect();
    texts.sort_unstable();
    texts
}

/// Runs the next command; an error must leave all as it is, and say what leads out of it.
fn check_next(root: &Path, case: &str) -> bool {
    let before = read_tree(root);
    let refused = match recover(Disk::default(), root) {
        Ok(_) => false,
        Err(error @ Error::Altered { .. }) => {
            assert_eq!(read_tree(root), before, "{case}: a refusal changes nothing");
            let text = error.to_string();
            let command = text.lines().last().unwrap().trim_start();
            let ["mv ", from, " ", to, ""] = command.split('\'').collect::<Vec<_>>()[..] else {
                panic!("{command}")
            };
            fs::rename(from, to).unwrap();
            replace(Disk::default(), root).unwrap();
            true
        }
        Err(error) => panic!("{case}: {error:?}"),
    };
    let after = read_tree(root);
    assert!(is_one_state(&after), "{case}: {after:#?}");
    assert_eq!(
        precious(&after),
        precious(&before),
        "{case}: nothing is lost"
    );
    assert_eq!(pending(root).unwrap(), [], "{case}");
    refused
}

/// The steps at which a crash leaves a replacement half done, with and without exchange. One that
/// leaves the same as another is left out: a sync changes nothing that anybody sees, and some steps
/// are the same without exchange.
static HALF_DONE: LazyLock<Vec<(usize, bool)>> = LazyLock::new(|| {
    let (mut left, mut found, mut steps) = (BTreeSet::new(), Vec::new(), 0);
    for exchange in [true, false] {
        for at in 0.. {
            let (dir, done) = crashed(at, exchange);
            if done {
                break;
            }
            let Some(half) = pending(dir.path())
                .unwrap()
                .into_iter()
                .find(Pending::may_be_half)
            else {
                continue;
            };
            steps += 1;
            if left.insert(comparable(dir.path(), &half.stage)) {
                found.push((at, exchange));
            }
        }
    }
    assert!(steps > 40 && found.len() > 15, "{steps}: {found:?}");
    found
});

/// Files of a directory, but for what differs between two directories: the stage's name, and the
/// numbers in the journal.
fn comparable(root: &Path, stage: &Path) -> Tree {
    let stage = stage.file_name().unwrap().to_str().unwrap();
    let same = |(path, text): (String, String)| {
        let text = if path.ends_with("journal.json") {
            String::new()
        } else {
            text
        };
        (path.replace(stage, "stage"), text)
    };
    read_tree(root).into_iter().map(same).collect()
}

/// A directory for each of [`HALF_DONE`], to be copied.
fn left_behind() -> Vec<TempDir> {
    HALF_DONE
        .iter()
        .map(|(at, exchange)| crashed(*at, *exchange).0)
        .collect()
}

/// Changes what is there after each crash that leaves a replacement half done, or in a copy of
/// that, and calls the next command. For each: whether it refused, and whether all new entries were
/// in their place.
fn refusals(name: &str, change: Change, copied: Option<&[TempDir]>) -> Vec<(bool, bool)> {
    let next = |(number, (at, exchange)): (usize, &(usize, bool))| {
        let dir = match copied {
            Some(left) => copy_of(&left[number]),
            None => crashed(*at, *exchange).0,
        };
        let half = pending(dir.path())
            .unwrap()
            .into_iter()
            .find(Pending::may_be_half)
            .unwrap();
        let is_swapped = read_tree(&half.stage.join("new"))
            .keys()
            .all(|path| path.ends_with('/'));
        change(dir.path(), &half.stage);
        let case = format!(
            "crash at step {at}, exchange {exchange}, copied {}, then {name}",
            copied.is_some()
        );
        (check_next(dir.path(), &case), is_swapped)
    };
    HALF_DONE.iter().enumerate().map(next).collect()
}

fn copy_of(dir: &TempDir) -> TempDir {
    let other = temp_dir();
    copy(dir.path(), other.path());
    other
}

#[test]
fn a_copied_volume_and_nodes_that_ran_do_not_keep_a_replacement_from_its_end() {
    let left = left_behind();
    for (name, change) in HARMLESS {
        for is_copied in [false, true] {
            // When the old ones are gone from the stage, a new one that was used since isn't
            // recognized in a copy.
            let refusals = refusals(name, change, is_copied.then_some(&left));
            let refused = refusals
                .iter()
                .filter(|(refused, is_swapped)| *refused && !(is_copied && *is_swapped))
                .count();
            assert_eq!(refused, 0, "{name}, copied {is_copied}");
        }
    }
}

/// Entries that a node confirmed since may be nowhere else.
#[test]
fn what_was_used_since_stays_in_its_place() {
    for (at, exchange) in HALF_DONE.iter().copied() {
        for (path, is_copied) in USED
            .into_iter()
            .flat_map(|path| [(path, false), (path, true)])
        {
            let (mut dir, _) = crashed(at, exchange);
            if is_copied {
                dir = copy_of(&dir);
            }
            let place = dir.path().join(path);
            append(&place);
            let used = fs::read_to_string(&place).ok();
            let case = format!(
                "crash at step {at}, exchange {exchange}, copied {is_copied}, then {path} was used"
            );
            let is_refused = check_next(dir.path(), &case);
            assert!(is_copied || !is_refused, "{case}");
            if let Some(used) = used.filter(|_| !is_refused) {
                assert_eq!(fs::read_to_string(&place).unwrap(), used, "{case}");
            }
        }
    }
}

#[test]
fn what_was_changed_by_hand_is_finished_or_undone_or_leads_to_a_way_out() {
    let left = left_behind();
    for (name, change) in HARMFUL {
        for is_copied in [false, true] {
            let refusals = refusals(name, change, is_copied.then_some(&left));
            assert!(
                refusals.iter().any(|(refused, _)| *refused),
                "{name}, copied {is_copied}: never refused"
            );
        }
    }
}

#[test]
fn an_error_while_used_state_is_settled_leaves_it_all_old_or_all_new() {
    // All of them take four times as long.
    for (at, exchange) in HALF_DONE.iter().copied().step_by(4) {
        for second in 0.. {
            let (dir, _) = crashed(at, exchange);
            append(&dir.path().join("a/db"));
            let before = read_tree(dir.path());
            let case =
                format!("crash at step {at}, exchange {exchange}, then an error at step {second}");
            let (disk, steps) = counted(second, exchange);
            let result = recover(disk, dir.path());
            let is_half = pending(dir.path())
                .unwrap()
                .iter()
                .any(Pending::may_be_half);
            assert!(
                is_half || is_one_state(&read_tree(dir.path())),
                "{case}: {result:?}"
            );
            recover(Disk::default(), dir.path()).unwrap();
            let after = read_tree(dir.path());
            assert!(is_one_state(&after), "{case}: {result:?}");
            assert_eq!(precious(&after), precious(&before), "{case}: {result:?}");
            if steps.load(Ordering::Relaxed) <= second {
                break;
            }
        }
    }
}

/// A command judges state before what was interrupted is settled.
#[test]
fn an_entry_is_looked_at_where_it_comes_from_when_the_replacement_is_settled() {
    let content = |path: &Path| match path.is_dir() {
        true => Some(read_tree(path)),
        false => fs::read_to_string(path)
            .ok()
            .map(|text| tree(&[("", &text)])),
    };
    for (at, exchange) in HALF_DONE.iter().copied() {
        for is_undone in [false, true] {
            let (dir, _) = crashed(at, exchange);
            if is_undone {
                remove(
                    &pending(dir.path()).unwrap()[0]
                        .stage
                        .join("new/cluster.json"),
                );
            }
            let mut root = Root::open(dir.path(), None, NO_TIME).unwrap();
            let names = [
                "a",
                "b",
                "empty",
                "stays/db",
                "stays/more",
                "cluster.json",
                "foreign",
            ];
            let before = names.map(|name| content(&root.path_after(name)));
            root.settle(&mut free).unwrap();
            let after = names.map(|name| content(&dir.path().join(name)));
            assert_eq!(
                before, after,
                "crash at step {at}, exchange {exchange}, undone {is_undone}"
            );
        }
    }
}
