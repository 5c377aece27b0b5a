//! Three servers that ran, and everything that can have happened to their disks: whatever `verify` advises then, no confirmed entry
//! is lost by following it as long as any server has it.

use std::fs;
use std::path::Path;

use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::verify::{Advice, verify};

use crate::common::state::{Tree, generated, tree, write_tree};
use crate::quorum::{ABC, Cluster, noops, wreck_log};

/// What happened to a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    Kept,
    /// Lost, and op-conductor was started on an empty one.
    Restarted,
    /// Lost, and its state was generated again.
    Generated,
    /// The log has lost its beginning.
    Damaged,
    /// The stable store is missing.
    Halved,
    /// Both files are empty.
    Emptied,
    Gone,
}

use Fate::{Damaged, Emptied, Generated, Gone, Halved, Kept, Restarted};

const FATES: [Fate; 7] = [Kept, Restarted, Generated, Damaged, Halved, Emptied, Gone];

impl Fate {
    pub(crate) fn happens(self, it: &Cluster, id: &str, plan: &Tree) {
        let dir = it.0.path().join(id);
        if matches!(self, Restarted | Generated | Gone) {
            fs::remove_dir_all(&dir).unwrap();
        }
        match self {
            Kept | Gone => {}
            Restarted => it.blank(id, 2),
            Generated => write_tree(&dir, &of_server(plan, id)),
            Damaged => wreck_log(it, id),
            Halved => fs::remove_file(dir.join(STABLE_FILE)).unwrap(),
            Emptied => [LOG_FILE, STABLE_FILE]
                .iter()
                .for_each(|file| fs::write(dir.join(file), "").unwrap()),
        }
    }
}

fn of_server(plan: &Tree, id: &str) -> Tree {
    let own = |path: &String| Some(Path::new(path).strip_prefix(id).ok()?.to_str()?.to_owned());
    let files = plan.iter().filter(|(path, _)| !path.ends_with('/'));
    files
        .filter_map(|(path, bytes)| Some((own(path)?, bytes.clone())))
        .collect()
}

/// a and b have confirmed entries that c hasn't got yet.
#[test]
fn no_advice_loses_what_a_quorum_had() {
    let plan = generated(&[]);
    let it = Cluster::new();
    for (id, count) in ABC.iter().zip([9, 9, 6]) {
        it.server(id, 2, ABC, &noops(2, count));
    }
    let before = tree(it.0.path());
    // a and b are alike.
    let pairs = (0..FATES.len()).flat_map(|a| (a..FATES.len()).map(move |b| (FATES[a], FATES[b])));
    for (a, b) in pairs {
        for c in FATES {
            let it = Cluster::new();
            write_tree(it.0.path(), &before);
            let fates = [a, b, c];
            ABC.iter()
                .zip(fates)
                .for_each(|(id, fate)| fate.happens(&it, id, &plan));
            if fates == [Gone; 3] {
                assert!(verify(it.0.path(), None, &()).is_err());
                continue;
            }
            let report = verify(it.0.path(), None, &()).unwrap();
            let advice = report.advice();
            let what = format!("{fates:?}: {advice:?}");
            match fates.iter().filter(|fate| **fate == Kept).count() {
                // Whoever they elect has all.
                2 | 3 => assert!(
                    matches!(
                        advice,
                        Advice::AddAgain { .. } | Advice::ReadWarnings { .. }
                    ),
                    "{what}"
                ),
                // The others may run elsewhere.
                1 if report.nodes.len() == 1 => {
                    assert!(matches!(advice, Advice::Alone { .. }), "{what}")
                }
                // It can lead with one that is elsewhere.
                1 if fates.contains(&Gone)
                    && matches!(
                        advice,
                        Advice::AddAgainElsewhere { .. } | Advice::AddAgainWith { .. }
                    ) => {}
                1 => assert!(
                    matches!(
                        advice,
                        Advice::Recover {
                            newest: Some(_),
                            ..
                        }
                    ),
                    "{what}"
                ),
                _ if fates.iter().any(|fate| [Damaged, Halved].contains(fate)) => {
                    let saves = matches!(
                        advice,
                        Advice::Recover { .. }
                            | Advice::AddOrSave { .. }
                            | Advice::AddAgainElsewhere { .. }
                            | Advice::AddAgainWith { .. }
                    );
                    assert!(saves, "{what}");
                }
                // Nothing is left to lose.
                _ => assert!(!matches!(advice, Advice::Nothing { .. }), "{what}"),
            }
        }
    }
}
