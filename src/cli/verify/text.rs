//! The report of `verify` for people. What to do comes last, so that it is on the screen.

use std::collections::{BTreeSet, HashSet};
use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;

use super::outlook;
use crate::cli::failure::Verdict;
use crate::cli::findings::{finding_text, most_severe};
use crate::cli::output::set_quiet_summary;
use crate::cli::shell::COLUMNS;
use crate::cli::text::{bytes, count, filled, index_range, known, table};
use crate::durable::parent;
use crate::here::Writer;
use crate::payload::Release;
use crate::raft::{Server, StableState};
use crate::report::{Category, Finding, FindingId, Severity, one_line};
use crate::state::{ADD_AGAIN, Growth, Node, is_damage};
use crate::verify::{Report, VolumeForecast};

/// Maximum number of findings of one kind that are listed one by one.
const MOST_OF_A_KIND: usize = 2;
/// After these nothing else that is said of the same file has a cause of its own: it is empty, unreadable or cut off.
const EXPLAIN_A_FILE: [FindingId; 4] =
    [FindingId::EmptyFile, FindingId::NoValidMeta, FindingId::FileTruncated, FindingId::DatabaseCopiedAsText];
/// Maximum number of servers that are named when their findings are only counted.
const MOST_PLACES: usize = 5;
/// Maximum number of servers that are listed; the rest is counted.
const MOST_ROWS: usize = 100;

/// The first lines: what was looked at, and who has it open.
pub(super) fn checked(path: &Path, report: &Report, holder: Option<&Writer>) -> String {
    let servers = count(report.nodes.len() as u64, "server", "servers");
    let used = holder.map(|who| format!("{} is in use by {who}.\n", parent(&who.store.path).display()));
    format!("Checked {servers} in {}\n{}", path.display(), used.unwrap_or_default())
}

/// The servers, the findings, the outlook and the verdict.
pub(super) fn text(report: &Report, volumes: Option<&[VolumeForecast]>, ignored: usize, verdict: Verdict) -> String {
    let mut text = String::new();
    if let Some(at) = report.members() {
        // A snapshot doesn't say in which term its members were appended.
        let is_logged = |node: &Node| {
            [&node.log.first_configuration, &node.log.latest_configuration].into_iter().flatten().any(|it| *it == at)
        };
        let term = match report.nodes.iter().any(is_logged) {
            true => format!(", term {}", at.term),
            false => " (by a snapshot)".to_owned(),
        };
        _ = writeln!(text, "Members are those of entry {}{term}.", at.index);
    }
    text += &servers_text(report);
    text.push('\n');
    text += &findings_text(&report.findings);
    if !report.nodes.is_empty() {
        text += &outlook::text(&report.outlook);
    }
    if let Some(release) = report.release {
        let stores = match report.stores_are_read() {
            Some(true) => "It reads these stores",
            Some(false) => "It can't read all entries of these stores",
            None => "Not all of these stores could be read",
        };
        let checked = format!("Checked for {}. {stores} ({}).", release_text(release), release.store);
        text += &filled("", 0, &checked);
    }
    volumes.into_iter().flatten().for_each(|volume| text += &volume_text(volume));
    text += &verdict_text(report, verdict);
    if ignored > 0 {
        text += &format!("Left out by --ignore: {}.\n", count(ignored as u64, "finding", "findings"));
    }
    text
}

/// Chooses what `--quiet` prints if the verdict is bad: the most severe findings, and the verdict.
pub(super) fn summarize_for_quiet(report: &Report, verdict: Verdict) {
    let worst = most_severe(&report.findings);
    if !worst.is_empty() {
        set_quiet_summary(findings_text(&worst) + &verdict_text(report, verdict));
    }
}

/// The payloads that a release reads, and whether it was ever tried itself.
pub(in crate::cli) fn release_text(release: Release) -> String {
    let reads: Vec<String> = release.reads.iter().map(ToString::to_string).collect();
    format!("op-conductor {}, which reads payloads {} ({})", release.name, reads.join(" and "), release.tried.words())
}

/// `Volume: ext4, 95 GiB free. Logs grow by 12 MiB an hour.`
fn volume_text(forecast: &VolumeForecast) -> String {
    let kind = forecast.volume.file_system.as_deref().unwrap_or("unknown file system");
    let growth =
        forecast.growth.map_or_else(String::new, |growth| format!(" {}.", growth_text(growth, forecast.volume.free)));
    format!("Volume: {kind}, {} free.{growth}\n", bytes(forecast.volume.free))
}

/// The growth in an hour, and how long a volume with `free` bytes takes that.
pub(in crate::cli) fn growth_text(growth: Growth, free: u64) -> String {
    let hours = growth.hours_to_fill(free).map_or_else(String::new, |hours| {
        format!("; without snapshots it is full in {}", count(hours, "hour", "hours"))
    });
    format!("The log grows by {} an hour{hours}", bytes(growth.bytes_per_hour))
}

/// One row a server: those that were looked at, and the other members.
fn servers_text(report: &Report) -> String {
    let members = report.members();
    let is_of_one = report.outlook.is_of_one;
    let listed = members.as_ref().map(|at| at.configuration.servers.as_slice()).unwrap_or_default();
    let member = |id: &str| listed.iter().find(|server| server.id == id).map(AsRef::as_ref);
    let looked_at = report.nodes.iter().map(|node| row(node, member(&node.id), listed));
    let here: HashSet<&str> = report.nodes.iter().map(|node| node.id.as_str()).collect();
    // Of a single server the outlook names the others.
    let is_absent = |server: &&Arc<Server>| !is_of_one && !here.contains(server.id.as_str());
    let absent: Vec<&Arc<Server>> = listed.iter().filter(is_absent).collect();
    let more = (report.nodes.len() + absent.len()).saturating_sub(MOST_ROWS);
    let rows: Vec<Vec<String>> = looked_at.chain(absent.into_iter().map(|it| absent_row(it))).take(MOST_ROWS).collect();
    let header = ["ID", "TERM", "VOTE", "LOG", "LAST TERM", "SNAPSHOT", "SUFFRAGE", "ADDRESS"];
    let mut text = table(&header, rows.clone());
    // With long names, what has names goes below the numbers.
    if text.lines().any(|line| line.chars().count() > COLUMNS) {
        let numbers = [0, 1, 3, 4, 5];
        text = table(&numbers.map(|at| header[at]), rows.iter().map(|row| numbers.map(|at| row[at].clone()).to_vec()));
        let said = |words: &str, cell: &str| if cell == "-" { String::new() } else { format!("{words} {cell}") };
        let below =
            |row: &Vec<String>| [&row[0], ": ", &row[6], &said(" at", &row[7]), &said(", vote:", &row[2])].concat();
        text.extend(rows.iter().map(|row| filled("  ", 4, &one_line(&below(row)))));
    }
    if more > 0 {
        _ = writeln!(text, "  and {more} more");
    }
    text
}

fn row(node: &Node, member: Option<&Server>, members: &[Arc<Server>]) -> Vec<String> {
    let snapshot = node.snapshots.listed.first().map_or_else(|| "-".to_owned(), |meta| format!("to {}", meta.index));
    vec![
        node.id.clone(),
        known(node.known_stable().map(StableState::term)),
        known(node.known_stable().map(|stable| vote_text(stable, members))),
        known(node.known_log().map(index_range)),
        known(node.known_last().map(|(_, term)| term)),
        snapshot,
        member.map_or_else(|| "not a member".to_owned(), |server| server.suffrage.to_string()),
        member.map_or_else(|| "-".to_owned(), |server| server.address.clone()),
    ]
}

fn absent_row(server: &Server) -> Vec<String> {
    [&server.id, "not here", "-", "-", "-", "-", &server.suffrage.to_string(), &server.address]
        .map(str::to_owned)
        .into()
}

/// Candidate and term of the recorded vote: the candidate's id, where a member has its address.
fn vote_text(stable: &StableState, members: &[Arc<Server>]) -> String {
    let Some((term, address)) = stable.vote() else { return "-".to_owned() };
    let candidate = members.iter().find(|server| server.address == address).map_or(address, |server| server.id.clone());
    format!("{candidate} in {term}")
}

/// Worst first. Of many of one kind the first few are shown, and the others counted. What to do about a damaged directory
/// is at the end of the report.
fn findings_text(findings: &[Finding]) -> String {
    let mut text = String::new();
    let follows = consequences(findings);
    let findings: Vec<&Finding> =
        findings.iter().filter(|finding| !follows(finding) && !is_in_outlook(finding)).collect();
    let same_kind = |a: &&Finding, b: &&Finding| (a.id, a.severity) == (b.id, b.severity);
    for kind in findings.chunk_by(same_kind) {
        let shown = if kind.len() > MOST_OF_A_KIND { MOST_OF_A_KIND - 1 } else { kind.len() };
        for finding in &kind[..shown] {
            let is_general = finding.hint.as_deref() == Some(ADD_AGAIN);
            let hint = finding.hint.clone().filter(|_| !is_general);
            text += &finding_text(&Finding { hint, ..(*finding).clone() });
        }
        if let Some(more @ 1..) = kind.len().checked_sub(shown) {
            let places: BTreeSet<&str> = kind[shown..].iter().filter_map(|it| it.place.node.as_deref()).collect();
            let places: Vec<&str> = places.into_iter().take(MOST_PLACES).collect();
            let of = if places.is_empty() { String::new() } else { format!(", of {}", places.join(", ")) };
            text += &format!("{more} more of {}{of}: --format json has all\n\n", kind[0].id);
        }
    }
    text
}

/// Whether the outlook says the same: that few servers were looked at.
fn is_in_outlook(finding: &Finding) -> bool {
    finding.severity == Severity::Note && finding.is(FindingId::QuorumNotPresent)
}

/// Findings of a log's entries that only say what damaged pages of the same file lead to.
fn consequences(findings: &[Finding]) -> impl Fn(&Finding) -> bool {
    let file = |it: &Finding| (it.place.node.clone(), it.place.file.clone());
    let damaged: BTreeSet<_> = findings.iter().filter(|it| is_damage(it)).map(file).collect();
    let is_explained = |it: &&Finding| it.is_any(&EXPLAIN_A_FILE);
    let explained: BTreeSet<_> = findings.iter().filter(is_explained).map(file).collect();
    move |finding| {
        let follows_pages = finding.is_in(Category::RaftStore) && damaged.contains(&file(finding));
        follows_pages || (!finding.is_any(&EXPLAIN_A_FILE) && explained.contains(&file(finding)))
    }
}

/// In words what the exit status says.
pub(super) fn verdict_text(report: &Report, verdict: Verdict) -> String {
    let counts = report.counts();
    let word = match verdict {
        Verdict::Fine if report.is_urgent() && !report.nodes.is_empty() => "needs attention",
        Verdict::Fine if report.findings.is_empty() => return "Verdict: fine, nothing found.\n".to_owned(),
        Verdict::Fine if counts.errors + counts.warnings > 0 => "fine, with warnings",
        Verdict::Fine => "fine",
        _ => "NOT fine",
    };
    let follows = consequences(&report.findings);
    let worst = report.findings.iter().find(|finding| finding.severity > Severity::Note && !follows(finding));
    let explain = worst.map_or_else(String::new, |worst| format!(" See explain {}.", worst.id));
    let following = report.findings.iter().filter(|finding| follows(finding)).count();
    let following = (following > 0).then(|| format!(" ({following} of them only follow from damaged pages)"));
    let following = following.unwrap_or_default();
    let all = [(counts.errors, "error"), (counts.warnings, "warning"), (counts.notes, "note")];
    let all = all.map(|(number, one)| count(number as u64, one, &format!("{one}s"))).join(", ");
    filled("", 0, &format!("Verdict: {word}: {all}{following}.{explain}"))
}
