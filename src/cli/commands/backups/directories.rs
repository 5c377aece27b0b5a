//! Runs `backups list` or `backups prune` on several directories. Each is treated alone, and a
//! failure in one does not stop the others.

use std::path::{Path, PathBuf};

use anyhow::anyhow;

use crate::backup::Backup;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::backups::{DirectoriesOutput, DirectoryJson};
use crate::cli::render::output::print_error;
use crate::cli::render::text::{ResultWord, result_line};
use crate::text::one_line;

/// The result of a command for one directory.
pub(super) trait DirectoryResult {
    fn verdict(&self) -> Verdict;

    /// Returns the word with which the text of this result begins.
    fn result_word(&self) -> ResultWord;
}

/// The result or the failure of each directory, in the order of the arguments.
pub(super) struct Directories<'a, T> {
    results: Vec<(&'a Path, Result<T, Failure>)>,
}

impl<'a, T: DirectoryResult> Directories<'a, T> {
    /// Calls `run` for each directory, and prints each failure to stderr.
    pub(super) fn run(paths: &'a [PathBuf], run: impl Fn(&Path) -> Result<T, Failure>) -> Self {
        let mut results = Vec::new();
        for path in paths {
            let result = run(path);
            if let Err(failure) = &result {
                print_error(failure);
            }
            results.push((path.as_path(), result));
        }
        Directories { results }
    }

    /// Returns the results of the directories that did not fail.
    pub(super) fn completed(&self) -> impl Iterator<Item = &T> {
        self.results.iter().flat_map(|(_, result)| result)
    }

    /// Returns the directories that failed.
    pub(super) fn failed(&self) -> Vec<&'a Path> {
        let failed = self.results.iter().filter(|(_, result)| result.is_err());
        failed.map(|(path, _)| *path).collect()
    }

    pub(super) fn verdict(&self) -> Verdict {
        Verdict::worst(self.results.iter().map(|(_, result)| verdict_of(result)))
    }

    /// Renders a result line for all directories, and a section for each.
    pub(super) fn render_text(&self, render: impl Fn(&T) -> String) -> String {
        let mut sections = vec![self.result_line()];
        for (path, result) in &self.results {
            let text = match result {
                Ok(result) => render(result),
                Err(_) => result_line(ResultWord::Incomplete, "see the error above"),
            };
            sections.push(format!("{}:\n{text}", one_line(&path.to_string_lossy())));
        }
        sections.join("\n")
    }

    fn result_line(&self) -> String {
        let total = self.results.len();
        let words = self.completed().map(T::result_word);
        let ok_count = words.filter(|word| *word == ResultWord::Ok).count();
        let word = match self.verdict() {
            Verdict::Failed => ResultWord::Failed,
            Verdict::Inconclusive => ResultWord::Incomplete,
            Verdict::Passed if ok_count < total => ResultWord::Warning,
            Verdict::Passed => return result_line(ResultWord::Ok, &format!("{total} directories")),
        };
        let summary = format!("problems in {} of {total} directories", total - ok_count);
        result_line(word, &summary)
    }

    pub(super) fn to_json<'s, J>(&'s self, to_json: impl Fn(&'s T) -> J) -> DirectoriesOutput<J> {
        let mut directories = Vec::new();
        for (path, result) in &self.results {
            directories.push(DirectoryJson {
                directory: path.display().to_string(),
                verdict: verdict_of(result),
                result: result.as_ref().ok().map(&to_json),
                error: result.as_ref().err().and_then(Failure::to_json),
            });
        }
        DirectoriesOutput {
            verdict: self.verdict(),
            directories,
        }
    }
}

fn verdict_of(result: &Result<impl DirectoryResult, Failure>) -> Verdict {
    match result {
        Ok(result) => result.verdict(),
        Err(failure) => failure.verdict(),
    }
}

/// Fails if `directory`, in which no backup was found, is itself a backup.
pub(super) fn refuse_single_backup(directory: &Path) -> Result<(), Failure> {
    if Backup::open(directory).is_err() {
        return Ok(());
    }
    let error = anyhow!(
        "{} is a single backup, not a directory of backups",
        directory.display()
    );
    Err(Failure::new(error)
        .hint("pass its parent directory, or check this backup with `backups verify`"))
}
