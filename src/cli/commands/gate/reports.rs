//! Prints the results of a `gate` run, and writes its report files.

use super::outcome::GateOutcome;
use super::signals::Interrupt;
use super::state_source::TestedState;
use super::target_names::Spelled;
use super::{Format, Options, TestRun, github, html, junit, markdown, text};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::github::{add_output, add_summary};
use crate::cli::render::output::{error_if_quiet, print, print_json, print_workflow_commands};
use crate::cli::render::output_file::{try_write_report, warn_not_written};
use crate::cli::render::text::shell_quote_path;
use crate::cli::render::verbosity::Verbosity;
use crate::gate::{Job, Stack, Target, record_unmatched_names};
use crate::payload::Release;

impl Options {
    /// Prints the results of the run so far, and writes the report files.
    pub(super) fn report_results(
        &self,
        run: &TestRun,
        interrupt: Option<Interrupt>,
    ) -> Result<Verdict, Failure> {
        let mut reports = run.reports();
        for (job, report) in run.jobs.iter().zip(&mut reports) {
            for (name, target) in self.requested_names(job) {
                report.record_requested_name(name, target);
            }
        }
        record_unmatched_names(&mut reports);
        let suggested_commands = self.suggest_commands(&run.tested_state);
        let outcome = GateOutcome {
            tested_state: &run.tested_state,
            copy: run.tested_copy(),
            backup_age: run.backup_age,
            reports: &reports,
            suggested_commands: &suggested_commands,
            html_path: self.html.as_deref(),
            interrupt,
        };
        let printed = self.print_outcome(&outcome);
        // The reports are written even if standard output is closed.
        self.write_reports(&outcome);
        for report in &reports {
            for blocker in &report.blockers {
                let reason = report.explain_blocker(blocker);
                error_if_quiet(format_args!("error: {}: {reason}", report.target));
            }
        }
        printed.map_err(Failure::after_printed_result)?;
        Ok(outcome.exit_verdict())
    }

    /// Returns the names that the user wrote for the releases of `job`, each with its target.
    fn requested_names(&self, job: &Job) -> Vec<(&str, &Target)> {
        let mut names: Vec<_> = match job {
            Job::Boot(_) => self
                .target
                .iter()
                .map(|target| (target.text.as_str(), &target.value))
                .collect(),
            Job::Upgrade(_) => self.upgrade.iter().flat_map(Spelled::sides).collect(),
        };
        names.retain(|(_, target)| job.targets().contains(target));
        names.dedup();
        names
    }

    /// Returns the command that tests the newest known release, if the run has tested an older one by
    /// default.
    fn suggest_commands(&self, tested_state: &TestedState) -> Vec<String> {
        let newest = Release::latest();
        if !self.uses_default_target() || newest == Release::gate_default() {
            return Vec::new();
        }
        let state_argument = match tested_state {
            TestedState::Directory(path)
            | TestedState::Backup(path)
            | TestedState::Backups(path) => {
                format!(" {}", shell_quote_path(path))
            }
            TestedState::Sample => String::new(),
            // The flags that describe the state may contain secrets.
            TestedState::Generated => " --sample".to_owned(),
        };
        let stack_flag = if self.stack == Stack::Real {
            " --stack real"
        } else {
            ""
        };
        vec![format!(
            "op-conductor-init gate{state_argument}{stack_flag} --target {}",
            newest.name
        )]
    }

    /// Prints the outcome in the format that `--format` selects.
    fn print_outcome(&self, outcome: &GateOutcome<'_>) -> Result<(), Failure> {
        match self.format {
            Format::Text if self.verbose => print(&text::render(outcome, Verbosity::Verbose)),
            Format::Text => print(&text::render(outcome, Verbosity::Normal)),
            Format::Json => print_json(&outcome.json_output(self.state_dir())),
            Format::Github => {
                print_workflow_commands(&github::annotations(outcome))?;
                add_output(&github::outputs(outcome))?;
                add_summary(&markdown::render(outcome))
            }
            Format::Markdown => print(&markdown::render(outcome)),
        }
    }

    /// Writes the JUnit and HTML reports, if requested. A write error is only a warning, and does
    /// not change the verdict.
    fn write_reports(&self, outcome: &GateOutcome<'_>) {
        let mut errors = Vec::new();
        if let Some(path) = &self.junit {
            let result = junit::render(outcome, self.state_dir())
                .and_then(|xml| try_write_report("--junit", path, &xml));
            errors.extend(result.err());
        }
        if let Some(path) = &self.html {
            errors.extend(try_write_report("--html", path, &html::render(outcome)).err());
        }
        for error in &errors {
            warn_not_written(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;

    #[test]
    fn newer_release_is_suggested_unless_the_user_has_chosen_a_version() {
        for (line, is_suggested) in [
            ("gate", true),
            ("gate --target latest", false),
            ("gate --upgrade v0.9.3..latest", false),
            ("gate --target v0.9.4", false),
        ] {
            let command = Options::augment_args(clap::Command::new("gate"));
            let options =
                Options::from_arg_matches(&command.get_matches_from(line.split(' '))).unwrap();
            let commands = options.suggest_commands(&TestedState::Sample);
            assert_eq!(!commands.is_empty(), is_suggested, "{line}");
        }
    }
}
