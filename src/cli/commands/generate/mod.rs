//! The `generate` subcommand, which writes the initial state of a new cluster.

mod head;
mod if_absent;
mod spec;
mod text;

use std::path::PathBuf;

use anyhow::anyhow;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};

#[cfg(feature = "gate")]
pub(super) use self::spec::parse_spec;
use self::spec::{MemberSource, spec_failure};
use crate::cli::args::shared::{FormatOption, LockTimeoutOption, OwnerOption};
use crate::cli::args::unsafe_head::{EXECUTION_RPC_DETAILS, HeadOptions, accept_client_list};
use crate::cli::args::values;
use crate::cli::failure::Failure;
use crate::cli::render::findings::findings_text;
use crate::cli::render::json::generate::{GenerateOutput, MISSING_HEAD_WARNING};
use crate::cli::render::output::{error_if_quiet, notice, print_error, warn_even_if_quiet};
use crate::cli::render::replacement_notices::{
    report_interrupted_replacement, report_moved_files, report_unchanged,
};
use crate::cli::render::text::shell_quote_path;
use crate::cluster::{ClusterSpec, Election};
use crate::durable::{self, Presence, Root, presence};
use crate::generate::{self, Error, FetchedHead, Generated, WriteOptions};
use crate::plan::Plan;
use crate::report::{Finding, FindingId, Severity};

/// The usage lines. clap cannot express that one of two groups of flags is required.
const USAGE: &str = "\
op-conductor-init generate [OPTIONS] --nodes <LIST> --initial-leader <ID>
       op-conductor-init generate [OPTIONS] --members <FILE>";

const HELP: &str = "\
Examples:
  Generate the state of three servers, with seq-1 as the initial leader:
    op-conductor-init generate \\
      --nodes seq-1=10.0.0.1:50050,seq-2=10.0.0.2:50050,seq-3=10.0.0.3:50050 \\
      --initial-leader seq-1 --execution-rpc http://10.0.0.1:8545

  Take the unsafe head from a file, and check it against the chain:
    op-conductor-init generate --members cluster.json --unsafe-head head.json \\
      --execution-rpc seq-1=http://10.0.0.1:8545,seq-2=http://10.0.0.2:8545

  Generate one server's state in an init container, at every pod start:
    op-conductor-init generate --if-absent --only \"$POD_NAME\" \\
      --output-dir /data --peer-rpc http://seq-2:8547,http://seq-3:8547 \\
      ...followed by the cluster's flags, which are the same in every pod

If the initial leader never starts, no leader is elected and no data is lost.
Either start that server, or choose another initial leader and generate the
state of all servers again, including the one that did not start.

Replace the state of all servers or of none. --force refuses to replace only a
part of a cluster that has produced blocks, because the cluster could lose them.
It also refuses to discard stored blocks, which state without an unsafe head
always does. To reset a devnet that way, add --allow GUARD-004.

Exit status:
  0  the state was written, or the same state already exists. With --if-absent,
     also if the server has its own state or will join a running cluster
  1  refused, because different state exists (see --force), a server or the
     chain is running, or the unsafe head does not fit the clients or the
     stored blocks. With --if-absent, also if the cluster may already have run
  2  invalid usage or an I/O error. Nothing was changed";

const EXECUTION_RPC_HELP: &str = "\
Execution client to read the unsafe head from, or the clients of all servers as ID=URL,...";
const EXECUTION_RPC_CHECKS: &str = "\
Sequencing must be stopped. The highest block of the clients becomes the unsafe head, unless \
--unsafe-head provides it. One URL without an id makes that client's block the unsafe head, and that client must \
respond.

Every unsafe head is compared with these clients, with the op-nodes of --members, and with the \
client of a local op-conductor that uses the output directory. It is refused if the chain is still \
producing blocks, or if a client is ahead, on another branch or sequencing. The highest block is \
also refused if the initial leader's client is more than one block behind. A client that does not \
respond is listed as not checked. A block that --block selects by number or hash is refused for \
the clients only with --if-absent. That flag also repeats the comparison for the stored head of the \
initial leader, until the first election.";

/// Generate the initial Raft state for every server of a new cluster
///
/// The command writes raft-log.db and raft-stable.db to <output-dir>/<server id>/ for each server,
/// and a description of the cluster to <output-dir>/cluster.json. Give each host only the directory
/// of its own server. Start each op-conductor with the parent of that directory as
/// --raft.storage.dir, and with --raft.server.id=<server id> and --raft.bootstrap=false. The
/// initial leader then wins the first election. The same flags always produce the same files, and
/// either all files are written or none.
#[derive(Debug, Args)]
#[command(
    after_help = HELP,
    override_usage = USAGE,
    mut_args = accept_client_list,
    mut_arg("execution_rpc", |arg| {
        arg.help(EXECUTION_RPC_HELP)
            .long_help(format!(
                "{EXECUTION_RPC_HELP}\n\n{EXECUTION_RPC_CHECKS}\n\n{EXECUTION_RPC_DETAILS}"
            ))
    }),
)]
pub(crate) struct Options {
    /// All servers, as comma-separated ID=HOST:PORT pairs. ID is the server's --raft.server.id,
    /// and HOST:PORT is the Raft address at which the other servers reach it
    #[arg(long, value_name = "LIST", required_unless_present = "members")]
    nodes: Option<String>,

    /// Comma-separated server ids in the order of --nodes, if that flag lists only addresses
    #[arg(long, value_name = "LIST", requires = "nodes")]
    server_ids: Option<String>,

    /// File to read the servers from. It replaces --nodes and --server-ids, and can be a
    /// cluster.json, the config.toml of op-conductor-ops, a Raft peers.json, or a response of
    /// conductor_clusterMembership. A cluster.json also sets the initial leader. Flags override
    /// the values in the file
    #[arg(long, value_name = "FILE")]
    members: Option<PathBuf>,

    /// Id of the server that wins the first election
    #[arg(long, value_name = "ID", required_unless_present = "members")]
    initial_leader: Option<String>,

    /// Comma-separated ids of the servers that replicate the log but do not vote
    #[arg(long, value_name = "LIST")]
    nonvoters: Option<String>,

    /// Which servers can win the first election: only the initial leader (named), or any voter
    /// (open). With `open`, blocks can be lost if a server is bootstrapped on an empty disk before
    /// the first membership change [default: named]
    #[arg(long, value_name = "MODE", value_parser = PossibleValuesParser::new(["named", "open"]).map(|text| parse_election(&text)))]
    election: Option<Election>,

    /// Raft term of the first log entry [default: 1]
    #[arg(long, value_name = "TERM")]
    initial_term: Option<u64>,

    /// Network name to record in cluster.json. It is usually the name of the chain. If the
    /// --members file describes several networks, this flag selects one
    #[arg(long, value_name = "NAME")]
    network: Option<String>,

    /// Directory for the state. Each server gets a subdirectory, so this corresponds to
    /// op-conductor's --raft.storage.dir
    #[arg(long, value_name = "DIR", default_value = "./raft-state")]
    output_dir: PathBuf,

    /// Generate only the state of the server with this id
    #[arg(long, value_name = "ID")]
    only: Option<String>,

    /// Replace existing state. The old state is kept in <output-dir>/.replaced-<time>
    #[arg(long)]
    force: bool,

    /// Override the safety check with this id. GUARD-004 accepts the loss of blocks, and GUARD-014
    /// lets --force replace the used state of another network
    #[arg(long, value_name = "ID", value_parser = [FindingId::RestoreLosesEntries.code(), FindingId::RestoreOtherNetwork.code()], ignore_case = true, value_delimiter = ',')]
    allow: Vec<String>,

    #[command(flatten)]
    owner: OwnerOption,

    /// Page size of the database files in bytes. Must be a power of two from 1024 to 65536
    #[arg(long, value_name = "BYTES", default_value = "4096", value_parser = values::parse_page_size)]
    page_size: usize,

    /// Show the planned state without writing any file
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    format: FormatOption,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    init_container: if_absent::IfAbsentOptions,

    #[command(flatten)]
    head: HeadOptions,
}

impl Options {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let (spec, op_nodes) = self.read_cluster()?;
        for warning in spec.warnings() {
            notice(format_args!("warning: {warning}"));
        }
        let absent_id = self.only.as_ref().filter(|_| self.init_container.if_absent);
        if let Some(id) = absent_id
            && let Some(skipped) = self.check_if_absent(id, &spec, &op_nodes)?
        {
            self.warn_of_other_owner(&spec);
            return self.print_skipped(id, &skipped);
        }

        self.head.refuse_unused_flags()?;
        let clients = if self.head.is_given() {
            self.list_clients(&spec, &op_nodes)?
        } else {
            Vec::new()
        };
        let fetched = match self.choose_head(&spec, &clients) {
            Ok(fetched) => fetched,
            Err(failure) => {
                // The other servers may have started the chain while the clients were queried.
                if let Some(id) = absent_id
                    && failure.is_refusal()
                    && let Ok(Some(skipped)) = self.check_if_absent(id, &spec, &op_nodes)
                {
                    return self.print_skipped(id, &skipped);
                }
                return Err(failure);
            }
        };
        let mut plan = Plan::new(&spec);
        if let Some(fetched) = &fetched {
            report_findings(&fetched.warnings);
            plan = plan.with_payload(&fetched.unsafe_head.bytes);
        }

        generate::check_server_in_plan(&plan, self.only.as_deref())
            .map_err(|error| self.generate_failure(error))?;
        let options = WriteOptions {
            clients: &clients,
            ..self.write_options()
        };
        if self.dry_run {
            let findings = self
                .check_without_writing(&plan, &options)
                .map_err(|error| self.generate_failure(error))?;
            report_findings(&findings);
            return self.print_result(&plan, fetched.as_ref(), &findings, None);
        }
        let outcome = self
            .write(&plan, &options)
            .map_err(|error| self.generate_failure(error))?;
        report_findings(&outcome.findings);
        report_replacements(&outcome);
        self.warn_of_other_owner(&spec);
        self.print_result(&plan, fetched.as_ref(), &outcome.findings, Some(&outcome))
            .map_err(|failure| failure.after_success("the state was written"))
    }

    /// Returns the findings of a real run, or its refusal. A missing output directory is not created.
    fn check_without_writing(
        &self,
        plan: &Plan<'_>,
        options: &WriteOptions<'_>,
    ) -> Result<Vec<Finding>, Error> {
        match self.open_existing_root()? {
            Some(root) => generate::check_write(plan, &root, options),
            None => generate::check_new_cluster(plan).map(|()| Vec::new()),
        }
    }

    /// Opens the output directory for reading, if it exists.
    fn open_existing_root(&self) -> Result<Option<Root>, Error> {
        if presence(&self.output_dir).map_err(durable::Error::from)? == Presence::Absent {
            return Ok(None);
        }
        Ok(Some(Root::open(
            &self.output_dir,
            None,
            self.lock_timeout.get(),
        )?))
    }

    /// Writes the planned state. Without `--owner`, the files get the owner of the state that they
    /// replace.
    fn write(&self, plan: &Plan<'_>, options: &WriteOptions<'_>) -> Result<Generated, Error> {
        let root = Root::open(&self.output_dir, self.owner.get(), self.lock_timeout.get())?;
        generate::write(plan, root, options)
    }

    fn write_options(&self) -> WriteOptions<'_> {
        WriteOptions {
            only: self.only.as_deref(),
            force: self.force,
            allow: &self.allow,
            clients: &[],
            page_size: self.page_size,
            lock_timeout: self.lock_timeout.get(),
        }
    }

    /// Warns if files that were kept do not have the owner of `--owner`. op-conductor cannot open the
    /// databases of another user.
    fn warn_of_other_owner(&self, spec: &ClusterSpec) {
        let Some(owner) = self.owner.get() else {
            return;
        };
        let members = &spec.configuration().servers;
        let ids = match &self.only {
            Some(id) => vec![id.as_str()],
            None => members.iter().map(|server| server.id.as_str()).collect(),
        };
        let paths = generate::find_paths_of_other_owner(&self.output_dir, &ids, owner);
        if paths.is_empty() {
            return;
        }
        let quoted: Vec<String> = paths.iter().map(|path| shell_quote_path(path)).collect();
        warn_even_if_quiet(format_args!(
            "warning: --owner applies only to new files, and existing files have another owner. To \
             change it, run: chown -R {}:{} {}",
            owner.uid,
            owner.gid,
            quoted.join(" ")
        ));
    }

    /// Prints the result. `findings` are about the replaced state. A dry run has no `outcome`.
    fn print_result(
        &self,
        plan: &Plan<'_>,
        fetched: Option<&FetchedHead>,
        findings: &[Finding],
        outcome: Option<&Generated>,
    ) -> Result<(), Failure> {
        // An init container runs at every start, and has no head during a migration.
        if plan.payload().is_none() && !self.init_container.if_absent {
            error_if_quiet(format_args!("warning[PAY-002]: {MISSING_HEAD_WARNING}"));
        }
        self.format.print(
            || text::render(plan, self, fetched, outcome),
            || {
                GenerateOutput::new(plan, fetched, &self.output_dir, self.page_size, outcome)
                    .with_findings(findings)
            },
        )
    }

    /// Converts an error into a failure that names the responsible flag.
    fn generate_failure(&self, error: Error) -> Failure {
        match error {
            Error::UnknownServer { id } => unknown_server_failure(&id),
            Error::UnsuitableMembers(unsuitable_members) => {
                // --nodes overrides the members in a file, so the file is not blamed then.
                let source = match &self.members {
                    Some(path) if self.nodes.is_none() => MemberSource::File(path),
                    _ if self.server_ids.is_some() => MemberSource::Lists,
                    _ => MemberSource::Pairs,
                };
                spec_failure(&unsuitable_members, source)
            }
            // The server had no state when it was inspected, so the conflict is with cluster.json
            // or with files that appeared since.
            Error::Existing { .. } if self.init_container.if_absent => Failure::from(error).hint(
                "pass the flags that generated the existing files. If the files are no longer \
                 needed, move them elsewhere",
            ),
            error => error.into(),
        }
    }
}

/// Prints the findings that have not refused the command. `--quiet` hides only the notes.
fn report_findings(findings: &[Finding]) {
    let (notes, warnings): (Vec<&Finding>, Vec<&Finding>) = findings
        .iter()
        .partition(|finding| finding.severity == Severity::Note);
    if !warnings.is_empty() {
        print_error(findings_text(warnings).trim_end());
    }
    for note in notes {
        notice(format_args!("note: {}", note.message));
    }
}

/// Prints notes about the files that were already in the output directory.
fn report_replacements(outcome: &Generated) {
    for recovery in &outcome.interrupted {
        report_interrupted_replacement(recovery);
    }
    for used_server in &outcome.used {
        notice(format_args!("note: replaced {used_server}"));
    }
    report_unchanged(&outcome.foreign);
    if let Some(replaced) = &outcome.replaced {
        report_moved_files(replaced);
    }
}

fn unknown_server_failure(id: &str) -> Failure {
    Failure::new(anyhow!("--only: {id:?} is not one of the server ids"))
}

/// Converts a value of `--election` that clap has already validated.
fn parse_election(text: &str) -> Election {
    if text == "open" {
        Election::Open
    } else {
        Election::Named
    }
}
