//! `explain`: the meaning of a finding, of a check of `gate`, or of a line in a log.

use anyhow::anyhow;

use crate::durable::read_given;
use crate::report::explain::{Explanation, add_again, all, find, find_check, titled};
use crate::report::symptoms::{self, Symptom};

use super::args::FormatOption;
use super::failure::{Failure, Verdict};
use super::text::{filled, table, wrapped};

/// Bytes of a log that are read.
const MOST_LEN: u64 = 256 << 20;

/// Explain a finding, a check of gate, or a line of a log
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init explain BOLT-017
  op-conductor-init explain first-leader
  op-conductor-init explain \"unsafe head mismatch\"
  journalctl -u op-conductor -n 200 | op-conductor-init explain -
  op-conductor-init explain --format json

The same as pages: docs/reference/error-codes.md, docs/reference/gate-checks.md and docs/runbooks/log-messages.md.

Exit status: 0 explained; 2 neither the id nor the words are known.")]
pub(super) struct Options {
    /// Id of a finding, such as BOLT-017, name of a check, such as first-leader, words from the log of op-conductor or op-node, or - for lines from standard input [default: a list of all]
    #[arg(value_name = "ID|WORDS")]
    words: Vec<String>,

    #[command(flatten)]
    format: FormatOption,
}

/// The finding of an id.
pub(super) fn known(id: &str) -> Result<&'static Explanation, String> {
    // Copied with the sign behind it.
    let id = id.trim_matches(|letter: char| !letter.is_ascii_alphanumeric());
    find(id).ok_or_else(|| "unknown id: `explain` without an id lists all".to_owned())
}

/// The findings that a text names, as answers do: `See explain PAY-002.`
fn ids_in(text: &str) -> Vec<&'static Explanation> {
    distinct(text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-').filter_map(find))
}

/// The first of those that are equal, in their order.
fn distinct<T: PartialEq>(all: impl Iterator<Item = T>) -> Vec<T> {
    let mut found = Vec::new();
    for one in all {
        if !found.contains(&one) {
            found.push(one);
        }
    }
    found
}

/// The subject of the words, which is also the answer for programs.
#[derive(serde::Serialize)]
#[serde(untagged)]
enum Topic {
    Finding(&'static Explanation),
    /// All that the words name.
    Named {
        findings: Vec<&'static Explanation>,
    },
    /// A list of them.
    Findings {
        findings: Vec<&'static Explanation>,
    },
    Symptoms {
        symptoms: Vec<&'static Symptom>,
    },
}

impl Options {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        let topic = self.topic()?;
        let text = || match &topic {
            Topic::Finding(explanation) => text(explanation),
            Topic::Named { findings } => findings.iter().map(|finding| text(finding)).collect::<Vec<_>>().join("\n"),
            Topic::Findings { findings } => list(findings),
            Topic::Symptoms { symptoms } => symptoms_text(symptoms),
        };
        self.format.print(text, || &topic)?;
        Ok(Verdict::Fine)
    }

    fn topic(&self) -> Result<Topic, Failure> {
        let words = self.words.join(" ");
        if words == "-" {
            return in_lines(&String::from_utf8_lossy(&read_given("-".as_ref(), MOST_LEN).map_err(Failure::unable)?));
        }
        if words.trim().is_empty() {
            return Ok(Topic::Findings { findings: all().iter().collect() });
        }
        if let Some(explanation) = known(&words).ok().or_else(|| find_check(words.trim())) {
            return Ok(Topic::Finding(explanation));
        }
        match ids_in(&words)[..] {
            [] => {}
            [explanation] => return Ok(Topic::Finding(explanation)),
            ref several => return Ok(Topic::Named { findings: several.to_vec() }),
        }
        let symptoms = symptoms::in_line(&words);
        if !symptoms.is_empty() {
            return Ok(Topic::Symptoms { symptoms });
        }
        match titled(&words)[..] {
            [] => Err(unknown(&words)),
            [explanation] => Ok(Topic::Finding(explanation)),
            ref several => Ok(Topic::Findings { findings: several.to_vec() }),
        }
    }
}

/// Symptoms in the lines of a log, each once.
fn in_lines(text: &str) -> Result<Topic, Failure> {
    let symptoms = distinct(text.lines().flat_map(symptoms::in_line));
    let last = text.lines().last().unwrap_or_default();
    if symptoms.is_empty() { Err(unknown(last)) } else { Ok(Topic::Symptoms { symptoms }) }
}

fn unknown(words: &str) -> Failure {
    let nearest = symptoms::nearest(words).map(|phrase| format!("the nearest line that is known: explain {phrase:?}"));
    let hint = nearest.unwrap_or_else(|| "`op-conductor-init verify DIR` says what is wrong with a server".to_owned());
    Failure::unable(anyhow!("nothing is known about {words:?}")).hint(hint)
}

fn list(explanations: &[&Explanation]) -> String {
    // What the severity depends on is for the whole explanation.
    let severity = |it: &Explanation| it.severity.split(',').next().unwrap_or_default().to_owned();
    let row = |it: &&Explanation| vec![it.id.to_owned(), it.title.to_owned(), severity(it)];
    table(&["ID", "FINDING", "SEVERITY"], explanations.iter().map(row))
}

/// Without the marks of Markdown, which are for the page. A link names its page.
fn plain(text: &str) -> String {
    let mut parts = text.split("](");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (target, rest) = part.split_once(')').unwrap_or((part, ""));
        if let Some(at) = plain.rfind('[') {
            plain.remove(at);
        }
        plain += &format!(" (docs/{}){rest}", target.split('#').next().unwrap_or_default());
    }
    plain.replace("**", "").replace('`', "")
}

/// The symptoms, then what their cures need: steps, and the function of their calls.
fn symptoms_text(symptoms: &[&Symptom]) -> String {
    let mut text = symptoms.iter().map(|symptom| symptom_text(symptom)).collect::<Vec<_>>().join("\n");
    let sections = distinct(symptoms.iter().flat_map(|symptom| symptom.steps()));
    sections.iter().for_each(|section| text += &format!("\n{}", section_text(section)));
    let has_calls = |symptom: &&Symptom| symptom.look.contains("`rpc ") || symptom.cure.contains("`rpc ");
    if !sections.is_empty() || symptoms.iter().any(has_calls) {
        text += "\nCONDUCTOR and NODE are the URLs of op-conductor and op-node, and rpc is\n";
        text += &format!("  {}\n", symptoms::function());
    }
    text
}

fn symptom_text(symptom: &Symptom) -> String {
    let Symptom { phrases, meaning, look, cure } = symptom;
    let mut text = format!("{}\n", phrases[0]);
    for (label, words) in [("Meaning", meaning), ("Look", look), ("Cure", cure)] {
        let mut lines = words.split("\n- ").map(plain);
        text += &format!("\n{}", wrapped(&format!("{label}: {}", lines.next().unwrap_or_default())));
        lines.for_each(|line| text += &filled("  - ", 4, &line));
    }
    text
}

/// A section of a page: its commands stay as they are.
fn section_text(section: &str) -> String {
    let (title, body) = section.split_once('\n').unwrap_or((section, ""));
    let mut text = format!("{title}\n");
    for (number, part) in body.split("```").enumerate() {
        if number % 2 == 1 {
            text += "\n";
            part.lines().skip(1).for_each(|line| text += &format!("  {line}\n"));
            continue;
        }
        let paragraphs = part.split("\n\n").map(str::trim).filter(|paragraph| !paragraph.is_empty());
        paragraphs.for_each(|paragraph| text += &format!("\n{}", wrapped(&plain(&paragraph.replace('\n', " ")))));
    }
    text
}

fn text(explanation: &Explanation) -> String {
    let Explanation { id, title, severity, meaning, example, consequence, cure } = explanation;
    let labelled = [("Example", example), ("Consequence", consequence), ("Cure", cure)];
    let parts = [format!("Severity: {severity}"), meaning.to_string()].into_iter();
    let parts = parts.chain(labelled.map(|(label, words)| format!("{label}: {words}")));
    let parts = parts.chain(cure.to_lowercase().contains("add the server again").then(add_again));
    parts.fold(format!("{id}: {title}\n"), |text, part| text + "\n" + &wrapped(&plain(&part)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_answer_says_of_ids_is_taken_back() {
        let ids = |text: &str| ids_in(text).into_iter().map(|it| it.id).collect::<Vec<_>>();
        assert_eq!(ids("See explain PAY-002."), ["PAY-002"]);
        assert_eq!(ids("RECOVER-001, recover-002,RECOVER-001"), ["RECOVER-001", "RECOVER-002"]);
        assert_eq!(ids("unsafe head mismatch"), [""; 0]);
    }
}
