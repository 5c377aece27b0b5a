//! Calls that end without an answer: why, wherever their words ask for an answer, also when they can't be understood.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::ExitCode;

use super::failure::Failure;
use super::line::Line;
use super::output::{self, print_error};
use super::output_file::{is_one_file, write_report};
use super::redact::redact_arguments;
use super::{github, html, junit};
use crate::payload::Release;

/// Commands that write reports.
const REPORTING: [&str; 2] = ["verify", "gate"];

/// Says why there is no answer.
pub(super) fn end(failure: Failure, line: &Line<'_>) -> ExitCode {
    let failure = failure.redacted(|text| redact_arguments(text, line));
    report(&failure, line);
    output::error(&failure);
    ExitCode::from(failure.exit_code())
}

/// The same for programs, and in the reports, but not on standard error.
pub(super) fn report(failure: &Failure, line: &Line<'_>) {
    let words = &line.words();
    let wants = |format: &str| values(words, "--format").any(|value| value == format);
    if wants("github") {
        github::add_failure(failure);
    }
    let Some(answer) = failure.answer() else { return };
    if wants("json") {
        print_error(&answer);
    }
    let verb = words.iter().skip(1).find(|word| !word.as_bytes().starts_with(b"-"));
    let Some(verb) = REPORTING.into_iter().find(|name| verb.is_some_and(|verb| verb == name)) else { return };
    if verb == "gate" && wants("github") {
        _ = github::add_output(&[("verdict", answer.message), ("failed", redact_arguments(&asked_for(words), line))]);
    }
    // That one can't be written is less than why there is nothing to write.
    let junit: Vec<&Path> = values(words, "--junit").map(Path::new).collect();
    junit.iter().for_each(|file| _ = junit::write(file, junit::failed(verb, failure)));
    let html = values(words, "--html").map(Path::new).filter(|file| !junit.iter().any(|it| is_one_file(it, file)));
    html.for_each(|file| _ = write_report("--html", file, &html::failure(verb, failure)));
}

/// What `gate` was to boot, with commas, by the names that its answers have.
fn asked_for(words: &[OsString]) -> String {
    let target = |word: &str| match word.parse::<Release>() {
        Ok(release) if !word.contains([':', '/', '@']) => format!("op-conductor:{}", release.name),
        _ => word.to_owned(),
    };
    let named = |word: &str| word.split("..").map(target).collect::<Vec<_>>().join("..");
    let all = ["--target", "--image", "--upgrade"].into_iter().flat_map(|flag| values(words, flag));
    let all: Vec<String> = all.flat_map(|it| it.to_string_lossy().split(',').map(named).collect::<Vec<_>>()).collect();
    if all.is_empty() { named(Release::newest().name) } else { all.join(",") }
}

/// The values of a flag, as `--flag value` and `--flag=value`.
fn values<'a>(words: &'a [OsString], flag: &'a str) -> impl Iterator<Item = &'a OsStr> {
    words.iter().enumerate().filter_map(move |(at, word)| match word.as_bytes().strip_prefix(flag.as_bytes())? {
        [] => words.get(at + 1).map(OsString::as_os_str).filter(|next| !next.as_bytes().starts_with(b"-")),
        [b'=', value @ ..] => Some(OsStr::from_bytes(value)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_found_in_words_that_make_no_sense() {
        let words = ["x", "gate", "--nope", "--target", "latest", "--html", "--target=v1,v0.9.4", "--targets=v3"];
        let words = words.map(OsString::from);
        assert_eq!(values(&words, "--target").collect::<Vec<_>>(), ["latest", "v1,v0.9.4"]);
        assert_eq!(values(&words, "--html").count(), 0, "a flag is no file");
        assert_eq!(asked_for(&words), "latest,v1,op-conductor:v0.9.4");
    }
}
