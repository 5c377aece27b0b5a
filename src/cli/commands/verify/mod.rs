//! `verify` and `status`: checks of state files and of running clusters.

pub(crate) mod advice;
mod clusters;
mod forecast;
mod html;
pub(crate) mod place;
mod recovery;
mod rejoin;
mod sound;
pub(crate) mod steps;
mod summary;
mod text;
mod trial;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

#[cfg(feature = "gate")]
pub(crate) use forecast::lines as outlook_lines;
use place::{Known, Place};
use steps::{Detail, advice};
pub(crate) use summary::result_word;
use summary::{Headline, LiveState};
use text::{TextReport, join_sections};

use super::status as live;
use crate::cli::args::expected::Expected;
use crate::cli::args::state_source::Source;
use crate::cli::args::unsafe_head::ClientsOptions;
use crate::cli::args::values;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::github::{
    CiFormat, CiFormatOption, {self},
};
use crate::cli::render::output::{print, print_commands, print_json};
use crate::cli::render::output_file::{refuse_one_file, write_report};
use crate::cli::render::progress::Bar;
use crate::cli::render::text::{listed, path_word};
use crate::cli::render::{json as answer, junit};
use crate::host::{Conductor, Processes};
use crate::payload::{Head, Release};
use crate::raft::Configuration;
use crate::report::explain::Explanation;
use crate::report::{Finding, FindingId, Severity, one_line};
use crate::state::{
    Servers, StateDir, is_empty, is_member_beside, {self},
};
use crate::status::{Limits, Place as Url};
use crate::verify::{Client, Objection, Report, Site, User, verify_all};

const HELP: &str = "\
Examples:
  Check the state files of all servers, and compare the servers:
    op-conductor-init verify --state-dir ./raft-state

  On a sequencer's host, check whether the cluster is producing blocks:
    op-conductor-init status

  Check a running cluster through the RPC URL of one op-conductor:
    op-conductor-init status http://seq-1.example:8547

  Check copies from three hosts as one cluster:
    op-conductor-init verify --state-dir from-1/raft --state-dir from-2/raft \\
      --state-dir from-3/raft

  Check one server in CI, and fail on warnings:
    op-conductor-init verify --state-dir /data/raft/sequencer-1 \\
      --fail-on warning --ignore CLUSTER-006 --junit verify.xml

  Compare the unsafe head with each server's execution client:
    op-conductor-init verify --state-dir ./raft-state \\
      --execution-rpc n1=http://n1:8545 --execution-rpc n2=http://n2:8545

  Check that op-conductor can start, on the host that has the volume:
    op-conductor-init verify --state-dir /data/raft/sequencer-1 \\
      --preflight --user 1000:1000

`verify` and `status` are two names for this command. With a directory, the
command checks state files. With a URL or without an argument, it queries the
running op-conductor and op-node. It changes nothing and takes no locks, so it
is safe to use on running servers.

An error means that op-conductor would fail, lose data or fork the chain. A
warning means that op-conductor works, but may not behave as you expect. Run
`op-conductor-init explain ID` for the details of a finding.

Exit status for state files:
  0  no errors: OK, WARNING, or INCOMPLETE if some members were not checked
  1  FAILED: an error was found, or a warning with --fail-on warning
  2  nothing was checked: no state, invalid arguments, or an I/O error

Exit status for a running cluster:
  0  the cluster is producing blocks, and no action is needed
  1  action is needed
  2  the state of the cluster could not be determined";

/// Check Raft state files for problems, or check a running cluster (`status`)
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// State directory, backup or op-conductor URL to check. A state directory is one server's
    /// directory (<storage dir>/<server id>) or a directory that contains several. From a
    /// directory of backups, the latest backup is checked. Repeat the flag to check copies
    /// from several hosts as one cluster. By default, the op-conductors that run on
    /// this host are queried
    #[arg(long, value_name = "DIR")]
    state_dir: Vec<PathBuf>,

    /// Compare the state with a list of members or a recovery plan. The file can be cluster.json,
    /// the config.toml of op-conductor-ops, Raft's peers.json, a response of
    /// conductor_clusterMembership, or the output of `recover plan`
    #[arg(long, value_name = "FILE")]
    expect: Option<PathBuf>,

    /// Check that this op-conductor release can read the state, for example v0.9.4
    #[arg(long = "for", value_name = "RELEASE")]
    release: Option<Release>,

    /// Also check that op-conductor can start on this host. This covers permissions, free space,
    /// the file system and the kernel, so run it where the volume is mounted
    #[arg(long)]
    preflight: bool,

    /// User that op-conductor runs as, for the permission checks of --preflight. Give a name or a
    /// number, with an optional :GROUP. The default is the owner of the state directory
    #[arg(long, value_name = "USER", requires = "preflight", value_parser = values::user)]
    user: Option<User>,

    #[command(flatten)]
    clients: ClientsOptions,

    /// Ignore findings with this id, such as CLUSTER-006. Can be repeated
    #[arg(long, value_name = "ID", value_parser = super::explain::known, value_delimiter = ',')]
    ignore: Vec<&'static Explanation>,

    /// Exit with status 1 if a finding has at least this severity
    #[arg(long, value_name = "SEVERITY", value_enum, default_value = "error")]
    fail_on: FailOn,

    /// Also show each server's address, vote and log range, the startup forecast, all findings,
    /// and optional steps
    #[arg(long)]
    verbose: bool,

    #[command(flatten)]
    format: CiFormatOption,

    /// Also write the findings to this file, as JUnit XML
    #[arg(long, value_name = "FILE", value_parser = values::needed_file())]
    junit: Option<PathBuf>,

    /// Also write an HTML report to this file, with a comparison of the logs, the startup forecast
    /// and the next steps
    #[arg(long, value_name = "FILE", value_parser = values::needed_file())]
    html: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum FailOn {
    /// Fail only on errors
    Error,
    /// Fail on errors and warnings
    Warning,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        if let [url] = self.state_dir.as_slice()
            && let Some(url) = url.to_str().and_then(Url::of_url)
        {
            return self.check_url(&url);
        }
        let processes = Processes::here();
        let mut conductors = processes.conductors();
        if !self.state_dir.is_empty() {
            conductors.retain(|it| self.state_dir.iter().any(|dir| it.uses(dir)));
            return self.judge(&self.state_dir, conductors, &processes);
        }
        let dirs: Vec<PathBuf> = conductors.iter().filter_map(|it| it.dir.clone()).collect();
        match self.reads_files() {
            true if dirs.is_empty() => Err(Failure::unable(anyhow::anyhow!(
                "no state directory was given, and no op-conductor was found on this host"
            ))
            .hint("give the state directory with --state-dir DIR")),
            true => self.judge(&dirs, conductors, &processes),
            false => self.answer(&live::here(
                &conductors,
                processes.network(),
                Limits::default(),
            )),
        }
    }

    /// Checks the running cluster of the op-conductor at `url`.
    fn check_url(&self, url: &Url) -> Result<Verdict, Failure> {
        let file_flags = [
            ("--expect", self.expect.is_some()),
            ("--for", self.release.is_some()),
            ("--preflight", self.preflight),
            ("--execution-rpc", self.clients.is_given()),
        ];
        if let Some((flag, _)) = file_flags.into_iter().find(|(_, is_given)| *is_given) {
            let error =
                anyhow::anyhow!("{flag} checks state files, so it cannot be used with a URL");
            return Err(
                Failure::unable(error).hint(format!("give a state directory, or remove {flag}"))
            );
        }
        let answer = live::elsewhere(url, Limits::default())
            .map_err(|silence| Failure::unable(anyhow::anyhow!("{url}: {silence}")))?;
        live::write_reports(&answer, self.junit.as_deref(), self.html.as_deref())?;
        if self.format.get() == CiFormat::Github {
            live::print_for_github(&answer)?;
            return Ok(answer.verdict);
        }
        self.answer(&[answer])
    }

    /// Whether a flag is given that is about files.
    fn reads_files(&self) -> bool {
        self.expect.is_some()
            || self.release.is_some()
            || self.preflight
            || self.clients.is_given()
            || self.junit.is_some()
            || self.html.is_some()
            || self.format.get() == CiFormat::Github
    }

    /// Says what runs, where no files were judged.
    fn answer(&self, answers: &[live::Answer]) -> Result<Verdict, Failure> {
        let verdict = answers
            .first()
            .map_or(Verdict::Inconclusive, |answer| answer.verdict);
        if self.format.get() == CiFormat::Json {
            let (report, what_to_do) = (
                Report::of_findings(Vec::new()),
                advice("No state files were checked. See `live`.", []),
            );
            print_json(&answer::verify(
                Path::new(""),
                &report,
                None,
                0,
                &what_to_do,
                &live::json(answers),
                verdict,
            ))?;
        } else if answers.is_empty() {
            print(
                "No op-conductor was found on this host. To check state files, run:\n  op-conductor-init verify DIR\n",
            )?;
        } else {
            print(&live::text(answers, true))?;
        }
        Ok(verdict)
    }

    /// Judges the files in `dirs`, which the `conductors` use.
    fn judge(
        &self,
        dirs: &[PathBuf],
        mut conductors: Vec<Conductor>,
        processes: &Processes,
    ) -> Result<Verdict, Failure> {
        refuse_one_file(self.junit.as_deref(), self.html.as_deref())?;
        let expected = self.expect.as_deref().map(Expected::read).transpose()?;
        let before = self.clients.latest()?;
        let sources = dirs
            .iter()
            .map(|path| Source::open_to_read(path))
            .collect::<Result<Vec<_>, _>>()?;
        if self.preflight && sources.iter().any(Source::is_unpacked) {
            let error = anyhow::anyhow!(
                "--preflight cannot be used with a backup, because op-conductor does not start from one"
            );
            let hint = "give the server's state directory, or remove --preflight";
            return Err(Failure::unable(error).hint(hint));
        }
        let paths: Vec<&Path> = sources.iter().map(Source::path).collect();
        let look = |conductors: &[Conductor]| {
            live::here(conductors, processes.network(), Limits::default())
        };
        let mut report = match verify_all(&paths, self.release, &Bar::bytes("verify")) {
            Ok(report) => report,
            Err(error) => {
                conductors.retain(|it| it.pid.is_some() && self.format.get() == CiFormat::Text);
                print(&live::text(&look(&conductors), true))?;
                return Err(no_state(error));
            }
        };
        let names: Vec<PathBuf> = sources.iter().map(|source| source.name.clone()).collect();
        refuse_twice(&report)?;
        if let Some(expected) = &expected {
            report.add(expected.compare(&report)?);
        }
        let site = self
            .preflight
            .then(|| Site::here(&report.nodes, self.user.clone()))
            .transpose();
        let site = site.map_err(Failure::unable)?;
        let holder = processes.holder(report.nodes.iter().map(|node| node.path.as_path()));
        let user = self.user.clone().or_else(|| {
            conductors
                .iter()
                .find_map(|it| values::user(it.user.as_ref()?).ok())
        });
        if let Some(site) = &site {
            report.preflight(site);
            report.add(holder.iter().map(|holder| {
                let message = format!(
                    "{holder} has the databases open, so a second op-conductor would wait for them without logging anything"
                );
                Finding::warning(FindingId::DatabasesInUse, message).hint("if that process should not be running, stop it")
            }));
        } else if !sources.iter().any(Source::is_unpacked) {
            report.check_start(user.clone(), |objection| {
                conductors
                    .iter()
                    .any(|conductor| is_affected(conductor, objection))
            });
        }
        let volumes = site.map(|site| site.forecast(&report.nodes));
        let clients = self.clients(before, &report)?;
        refuse_strangers(&clients, &report)?;
        report.compare_clients(&clients);
        // Both read the servers' directories, which get their names in an archive only now.
        let read = advice::read(&report);
        sources
            .iter()
            .for_each(|source| source.name_nodes(&mut report.nodes));
        // Of a server that is down the others are asked only for the advice: a start waits for this
        // call.
        let has_errors = report.counts().errors > 0;
        conductors.retain(|it| it.pid.is_some() || has_errors && !self.preflight);
        let running = look(&conductors);
        let leader = running
            .iter()
            .find_map(|answer| answer.live.as_ref()?.leader_apart(&report));
        let (flags, expected, has_clients) =
            (self.again(), self.expect.as_deref(), !clients.is_empty());
        let known = Known {
            dirs: &names,
            flags,
            expected,
            user: user.as_ref(),
            has_clients,
            leader,
        };
        let is_deleted = conductors.iter().any(|it| it.deleted().next().is_some());
        let is_at_stake = is_deleted
            || !has_errors && running.iter().any(|answer| answer.verdict == Verdict::Bad);
        // What is ignored isn't shown, and is as true as before.
        let what_to_do = if is_at_stake {
            advice("The running cluster needs attention. See `live`.", [])
        } else {
            advice::what_to_do(&report, &read, &known)
        };
        let live_state = live_state(&running, is_at_stake);
        let mut live_text = live::text(&running, is_at_stake);
        if !live_text.is_empty() {
            live_text.insert_str(
                0,
                "Running cluster:
",
            );
        }
        let all = report.findings.len();
        report
            .findings
            .retain(|finding| !self.ignore.iter().any(|ignored| ignored.id == finding.id));
        let ignored = all - report.findings.len();
        let fails = report
            .findings
            .iter()
            .any(|finding| finding.severity >= self.fails_from());
        let verdict = if fails { Verdict::Bad } else { Verdict::Fine };
        if let Some(file) = &self.junit {
            let suite = junit::suite(&report, self.fails_from());
            junit::write(file, suite)?;
        }
        let headline = Headline::new(&report, &read.0.advice, verdict, live_state);
        text::summarize_for_quiet(&report, &headline);
        let state_dir = &places(&names);
        let text_report = TextReport {
            headline: &headline,
            path: state_dir,
            holder: holder.as_ref(),
            report: &report,
            advice: &read.0.advice,
            volumes: volumes.as_deref().unwrap_or_default(),
            ignored_count: ignored,
        };
        if let Some(file) = &self.html {
            let full_report =
                join_sections([text_report.render(Detail::Verbose), live_text.clone()]);
            let page = html::page(
                &headline,
                &report,
                &what_to_do.text(Detail::Normal),
                &full_report,
            );
            write_report("--html", file, &page)?;
        }
        match self.format.get() {
            CiFormat::Text => {
                let detail = if self.verbose {
                    Detail::Verbose
                } else {
                    Detail::Normal
                };
                print(&join_sections([
                    text_report.render(detail),
                    what_to_do.text(detail),
                    live_text,
                ]))?;
            }
            CiFormat::Json => {
                let (volumes, live) = (volumes.as_deref(), live::json(&running));
                print_json(&answer::verify(
                    state_dir,
                    &report,
                    volumes,
                    ignored,
                    &what_to_do,
                    &live,
                    verdict,
                ))?;
            }
            CiFormat::Github => {
                github::add_summary(&github::summary(
                    headline.word,
                    &headline.summary,
                    &report.findings,
                ))?;
                print_commands(&github::annotations(&report.findings))?;
            }
        }
        Ok(verdict)
    }

    /// The latest blocks of the clients, which were asked before the state was read. Of a chain
    /// that runs they go on meanwhile: a client that had passed the head by now, and hadn't
    /// then, was at it.
    fn clients(
        &self,
        before: Vec<(Option<String>, Head)>,
        report: &Report,
    ) -> Result<Vec<Client>, Failure> {
        let client = |(server, latest)| Client { server, latest };
        let Some(head) = report
            .outlook
            .sequence
            .head()
            .filter(|head| !before.iter().all(|(_, at)| head.sequences_on(at)))
        else {
            return Ok(before.into_iter().map(client).collect());
        };
        let went_by = |from: &Head, to: &Head| {
            from.number <= head.number && head.number <= to.number.saturating_add(1)
        };
        let now = self.clients.latest()?;
        let met = before.iter().zip(now).map(|((_, from), (server, to))| {
            let latest = if *from != to && went_by(from, &to) {
                head
            } else {
                to
            };
            Client { server, latest }
        });
        Ok(met.collect())
    }

    fn fails_from(&self) -> Severity {
        match self.fail_on {
            FailOn::Error => Severity::Error,
            FailOn::Warning => Severity::Warning,
        }
    }

    /// The flags of this call that matter to the next one, each with a blank before it.
    fn again(&self) -> String {
        let expect = self
            .expect
            .iter()
            .map(|file| format!(" --expect {}", path_word(file)));
        let release = self
            .release
            .iter()
            .map(|release| format!(" --for {}", release.name));
        let preflight = self.preflight.then(|| " --preflight".to_owned());
        let gid = |user: &User| user.gids.first().copied().unwrap_or_default();
        let user = self
            .user
            .iter()
            .map(|user| format!(" --user {}:{}", user.uid, gid(user)));
        let ignore = self
            .ignore
            .iter()
            .map(|ignored| format!(" --ignore {}", ignored.id));
        expect
            .chain(release)
            .chain(preflight)
            .chain(user)
            .chain(ignore)
            .collect()
    }
}

/// Returns what the running op-conductors report. `is_at_stake` is whether their problems take
/// precedence over the files.
fn live_state(running: &[live::Answer], is_at_stake: bool) -> LiveState {
    if running.iter().any(|answer| {
        answer
            .live
            .as_ref()
            .is_some_and(|live| live.goes_on == Some(false))
    }) {
        LiveState::Halted
    } else if is_at_stake {
        LiveState::NeedsAttention
    } else {
        LiveState::NoKnownProblem
    }
}

/// Returns whether an objection that this process found also applies to `conductor`.
fn is_affected(conductor: &Conductor, objection: &Objection) -> bool {
    // Beside a running op-conductor, this process may have a read-only mount of its own.
    conductor.service.is_some() || (conductor.pid.is_some() && !objection.is_read_only())
}

/// Returns the steps for an empty directory, with its name as the server id only if a member has
/// it.
fn empty_directory_hint(path: &Path) -> Option<String> {
    let dir = StateDir::resolve(path).ok()?;
    let is_described = trial::described(&[path.to_owned()])
        .is_some_and(|(_, members)| members.server(dir.id()).is_some());
    let id = (is_described || is_member_beside(&dir)).then_some(dir.id());
    let report = Report::of_findings(Vec::new());
    let members = Configuration::default();
    let place = Place {
        report: &report,
        known: &Known::default(),
        dirs: &[],
        nodes: &[],
        members: &members,
    };
    Some(
        rejoin::without_state(id, place)
            .text(Detail::Normal)
            .trim_end()
            .to_owned(),
    )
}

/// Says where state is further down, as where volumes were collected as they were mounted; what to
/// do about an empty directory; and whose the files are that can't be read.
fn no_state(error: state::Error) -> Failure {
    let hint = match &error {
        state::Error::NoState { path } if is_empty(path) => empty_directory_hint(path),
        state::Error::NoState { path } => {
            let dirs: String = find_below(path, 3)
                .iter()
                .map(|dir| format!(" --state-dir {}", path_word(dir)))
                .collect();
            (!dirs.is_empty()).then(|| {
                format!(
                    "to check the state in the subdirectories, run: op-conductor-init verify{dirs}"
                )
            })
        }
        state::Error::Io(error) if error.source.kind() == ErrorKind::PermissionDenied => {
            let owner = error
                .path
                .ancestors()
                .find_map(|path| path.metadata().ok())
                .map(|it| it.uid());
            owner.map(|uid| {
                format!("run the command with sudo, or as user {uid}, who owns the files")
            })
        }
        _ => None,
    };
    Failure::unable(error).with_hint(hint)
}

fn find_below(path: &Path, depth: u32) -> Vec<PathBuf> {
    let mut dirs: Vec<PathBuf> = path
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .collect();
    dirs.retain(|dir| depth > 0 && dir.is_dir() && !dir.is_symlink());
    dirs.sort();
    dirs.into_iter()
        .flat_map(|dir| {
            if Servers::find(&dir).is_ok() {
                vec![dir]
            } else {
                find_below(&dir, depth - 1)
            }
        })
        .collect()
}

/// The paths that were looked at, as people read them.
fn places(names: &[PathBuf]) -> PathBuf {
    match names {
        [only] => only.clone(),
        several => several
            .iter()
            .map(|path| path.display().to_string())
            .collect::<Vec<_>>()
            .join(", ")
            .into(),
    }
}

/// Refuses the client of a server that isn't a member: its id is probably misspelled.
fn refuse_strangers(clients: &[Client], report: &Report) -> Result<(), Failure> {
    let members = report
        .members()
        .map(|at| at.configuration)
        .unwrap_or_default();
    let is_known = |id: &String| members.servers.is_empty() || members.server(id).is_some();
    let Some(id) = clients
        .iter()
        .filter_map(|client| client.server.as_ref())
        .find(|id| !is_known(id))
    else {
        return Ok(());
    };
    let ids: Vec<&str> = members
        .servers
        .iter()
        .map(|server| server.id.as_str())
        .collect();
    let error = anyhow::anyhow!(
        "--execution-rpc: {} is not a member of the cluster",
        one_line(id)
    );
    Err(Failure::unable(error).hint(format!("use one of these server ids: {}", listed(&ids))))
}

/// Refuses two directories of one server: which of them is the server's can't be told.
fn refuse_twice(report: &Report) -> Result<(), Failure> {
    let mut known = BTreeMap::new();
    for node in &report.nodes {
        if let Some(other) = known.insert(&node.id, &node.path) {
            let error = anyhow::anyhow!(
                "found two directories for server {}: {} and {}",
                node.id,
                other.display(),
                node.path.display()
            );
            let members = report
                .members()
                .map(|at| at.configuration)
                .unwrap_or_default();
            let ids: Vec<&str> = members
                .servers
                .iter()
                .map(|server| server.id.as_str())
                .collect();
            // Copies from several machines can all be called raft.
            let is_server = ids.is_empty() || ids.contains(&node.id.as_str());
            let hint = match is_server || other.canonicalize().ok() == node.path.canonicalize().ok()
            {
                true => "give only one directory for each server".to_owned(),
                false => format!(
                    "rename each directory to the id of its server: {}",
                    listed(&ids)
                ),
            };
            return Err(Failure::unable(error).hint(hint));
        }
    }
    Ok(())
}
