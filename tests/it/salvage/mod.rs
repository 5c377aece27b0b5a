//! `salvage` on databases whose whole history is known, after every kind of damage.

mod command;
mod entry_selection;
mod log_cut;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use op_conductor_init::bolt::Reader;
use op_conductor_init::report::{Finding, explain};
use op_conductor_init::salvage::Salvaged;

use crate::common::salvage::history::Vote;
use crate::common::salvage::{
    Case, KINDS, LogHistory, StableHistory, damage, judge, run, spans, told,
};
use crate::common::temp_dir;
use crate::common::{SplitMix, number};

/// Two servers, so that one can have pages of the other.
struct Histories {
    page_size: usize,
    log: LogHistory,
    other_log: LogHistory,
    stable: StableHistory,
    other_stable: StableHistory,
}

impl Histories {
    fn new(random: &mut SplitMix) -> Histories {
        let page_size = [4096, 4096, 16384, 65536][random.index(4)];
        let log = LogHistory::new(random, page_size);
        let other_log = LogHistory::new(random, page_size);
        let term = |log: &LogHistory| log.last.values().next_back().unwrap().0;
        let stable = StableHistory::new(random, page_size, term(&log));
        let other_stable = StableHistory::new(random, page_size, term(&other_log));
        Histories {
            page_size,
            log,
            other_log,
            stable,
            other_stable,
        }
    }
}

/// Salvages a log as `damaged`; returns whether nothing was lost, or what is wrong with the outcome.
fn attack_log(dir: &Path, case: &Case<'_>, damaged: &[u8]) -> Result<bool, String> {
    let (salvaged, found) = run(dir, damaged, &case.stable.images[1]);
    judge(case, damaged, &salvaged, &found).map_err(|what| {
        format!(
            "{what}; of {} entries:\n{}",
            case.log.last.len(),
            told(&salvaged)
        )
    })?;
    Ok(salvaged.nothing_lost)
}

/// The same for term and vote.
fn attack_stable(dir: &Path, case: &Case<'_>, damaged: &[u8]) -> Result<bool, String> {
    let (stable, [before, _]) = (case.stable, &case.stable.images);
    let (salvaged, found) = run(dir, &case.log.images[1], damaged);
    let vote = salvaged.vote.as_ref().map_or((0, String::new()), |vote| {
        (vote.term.0, vote.candidate.clone())
    });
    let saved = (salvaged.current_term.0, vote.0, vote.1);
    let is_committed = Reader::open(damaged).ok().map(|it| it.meta())
        != Reader::open(&before[..]).ok().map(|it| it.meta());
    let fail = |what| {
        Err(format!(
            "{what}: {saved:?} of {:?}\n{}",
            stable.last,
            told(&salvaged)
        ))
    };
    if found != case.log.last {
        return fail("the log has other entries");
    }
    // A term without a candidate is no vote yet.
    let told_as = |vote: &Vote| {
        if vote.2.is_empty() {
            (vote.0, 0, String::new())
        } else {
            vote.clone()
        }
    };
    let is_one = |stable: &StableHistory| {
        [&stable.last, &stable.before]
            .into_iter()
            .any(|it| told_as(it) == saved)
    };
    // When all that is reached is of another server, the file can't tell.
    let is_others = case.kind == "two generations" && !is_one(stable);
    if salvaged.nothing_lost
        && !is_others
        && saved != told_as(&stable.last)
        && (is_committed || !is_one(stable))
    {
        return fail("nothing lost, but another vote");
    }
    Ok(salvaged.nothing_lost)
}

type Attack = fn(&Path, &Case<'_>, &[u8]) -> Result<bool, String>;

/// Damages `SALVAGE_COUNT` stores (`just salvage-attack`), else `usual`; returns of how many of each kind nothing was lost.
fn attack(
    usual: u64,
    images: fn(&Histories) -> [&[Vec<u8>; 2]; 2],
    attack: Attack,
) -> (u64, BTreeMap<&'static str, u64>) {
    let kinds = KINDS.len() as u64;
    let (first, count) = (
        number("SALVAGE_SEED", 0),
        number("SALVAGE_COUNT", usual).div_ceil(kinds),
    );
    let dir = temp_dir();
    let (mut failures, mut whole) = (Vec::new(), BTreeMap::new());
    for seed in first..first + count {
        let mut random = SplitMix(seed);
        let histories = Histories::new(&mut random);
        let [hit, other] = images(&histories);
        for kind in KINDS {
            let Histories {
                log,
                other_log,
                stable,
                page_size,
                ..
            } = &histories;
            let case = Case {
                kind,
                log,
                other: other_log,
                stable,
                covered: 0,
            };
            let damaged = damage(kind, hit, &other[1], *page_size, &mut random);
            match attack(dir.path(), &case, &damaged) {
                Ok(nothing_lost) => *whole.entry(kind).or_insert(0) += u64::from(nothing_lost),
                Err(what) => {
                    failures.push(format!("seed {seed}, {kind}, pages of {page_size}: {what}"))
                }
            }
        }
    }
    println!("nothing lost, of {count} each: {whole:?}");
    assert!(
        failures.is_empty(),
        "{} of {}: {}",
        failures.len(),
        count * kinds,
        failures.join("\n")
    );
    (count, whole)
}

#[test]
fn what_is_in_a_damaged_log_comes_back_and_what_was_lost_is_said() {
    let (count, whole) = attack(
        5 * KINDS.len() as u64,
        |it| [&it.log.images, &it.other_log.images],
        attack_log,
    );
    assert_eq!(
        (whole["free pages"], whole["freelist"]),
        (count, count),
        "damage beside the content is told as that"
    );
}

#[test]
fn each_doubt_happens() {
    let mut seen = BTreeSet::new();
    let dir = temp_dir();
    // With this seed all happen in the first rounds.
    let mut random = SplitMix(4);
    // Those of salvaged state, of the older meta and of snapshots are in `mark`.
    let ids = explain::all()
        .iter()
        .map(|it| it.id)
        .filter(|id| id.starts_with("SALVAGE-"));
    let all: BTreeSet<&str> = ids
        .filter(|id| !["SALVAGE-011", "SALVAGE-013", "SALVAGE-014", "SALVAGE-015"].contains(id))
        .collect();
    for _ in 0..40 {
        let histories = Histories::new(&mut random);
        for kind in KINDS {
            let Histories {
                log,
                other_log,
                stable,
                page_size,
                ..
            } = &histories;
            let damaged = damage(
                kind,
                &log.images,
                &other_log.images[1],
                *page_size,
                &mut random,
            );
            let (salvaged, _) = run(dir.path(), &damaged, &stable.images[0]);
            seen.extend(salvaged.doubts.iter().map(|doubt| doubt.id));
        }
        if seen.len() >= all.len() {
            break;
        }
    }
    assert_eq!(seen, all);
}

/// The answer about a server, a line for each of its parts.
fn answer(salvaged: &Salvaged) -> String {
    let Salvaged {
        nothing_lost,
        current_term,
        vote,
        damage,
        doubts,
        ..
    } = salvaged;
    let findings = |name, findings: &[Finding]| {
        let line = |finding| format!("  {name} {}", serde_json::to_string(finding).unwrap());
        findings.iter().map(line).collect::<Vec<_>>()
    };
    let vote = vote.as_ref().map_or("none".to_owned(), |vote| {
        format!("{} in term {}", vote.candidate, vote.term)
    });
    let entries = spans(salvaged).collect::<Vec<_>>().join(", ");
    let whole = format!(
        "  nothing lost: {nothing_lost}; entries {entries}; term {current_term}, vote {vote}"
    );
    [
        vec![whole],
        findings("damage", damage),
        findings("doubt", doubts),
    ]
    .concat()
    .join("\n")
}

#[test]
fn what_is_said_of_each_kind_of_damage() {
    let (dir, mut random, mut answers) = (temp_dir(), SplitMix(1), Vec::new());
    let Histories {
        page_size,
        log,
        other_log,
        stable,
        other_stable,
    } = Histories::new(&mut random);
    for kind in KINDS {
        let damaged = damage(
            kind,
            &log.images,
            &other_log.images[1],
            page_size,
            &mut random,
        );
        answers.push(format!(
            "{kind}, of the log\n{}",
            answer(&run(dir.path(), &damaged, &stable.images[1]).0)
        ));
        let damaged = damage(
            kind,
            &stable.images,
            &other_stable.images[1],
            page_size,
            &mut random,
        );
        answers.push(format!(
            "{kind}, of the vote\n{}",
            answer(&run(dir.path(), &log.images[1], &damaged).0)
        ));
    }
    insta::assert_snapshot!(answers.join("\n"));
}

#[test]
fn the_cure_of_every_damaged_page_names_a_command() {
    for finding in explain::all()
        .iter()
        .filter(|finding| finding.id.starts_with("BOLT-"))
    {
        let cure = &finding.cure;
        assert!(
            ["`salvage", "`compact`", "`verify`"]
                .iter()
                .any(|verb| cure.contains(verb)),
            "{}: {cure}",
            finding.id
        );
    }
}

#[test]
fn a_vote_that_may_be_forgotten_is_said() {
    let (count, whole) = attack(
        5 * KINDS.len() as u64,
        |it| [&it.stable.images, &it.other_stable.images],
        attack_stable,
    );
    assert_eq!(
        (whole["free pages"], whole["freelist"]),
        (count, count),
        "damage beside the content is told as that"
    );
}
