//! The flags that `gate` borrows from `generate`, to test a cluster that has not been written yet.

use clap::builder::Resettable;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use super::state_source::TestedState;
use crate::cli::args::unsafe_head::HeadOptions;
use crate::cli::commands::generate;
use crate::cli::failure::Failure;
use crate::cluster::{Election, SpecText};
use crate::gate::{SampleBlock, StateCopy};
use crate::plan::Plan;

/// The ids of the flags of `generate` that describe a cluster.
const CLUSTER_FLAGS: [&str; 6] = [
    "nodes",
    "server_ids",
    "initial_leader",
    "nonvoters",
    "election",
    "initial_term",
];

const HEADING: &str = "Cluster to generate, instead of DIR";

/// The cluster that is tested if the flags describe none.
const SAMPLE_CLUSTER: SpecText<'_> = SpecText::new(
    "sequencer-1:50050,sequencer-2:50050,sequencer-3:50050",
    "sequencer-1,sequencer-2,sequencer-3",
    "sequencer-2",
);

/// The parsed values of [`CLUSTER_FLAGS`].
#[derive(Debug)]
pub(super) struct ClusterOptions {
    matches: ArgMatches,
}

impl Args for ClusterOptions {
    fn augment_args(command: Command) -> Command {
        let generate_command = generate::Options::augment_args(Command::new("generate"));
        let flags = generate_command
            .get_arguments()
            .filter(|flag| CLUSTER_FLAGS.contains(&flag.get_id().as_str()));
        command
            .next_help_heading(HEADING)
            .args(flags.cloned().map(make_optional))
    }

    fn augment_args_for_update(command: Command) -> Command {
        ClusterOptions::augment_args(command)
    }
}

/// Adapts a flag of `generate`, so that a cluster is described either completely or not at all.
fn make_optional(flag: Arg) -> Arg {
    let flag = flag
        .required_unless_present(Resettable::Reset)
        .help_heading(HEADING);
    if flag.get_id() == "nodes" {
        flag.requires("initial_leader").conflicts_with("state_dir")
    } else {
        flag.requires("nodes")
    }
}

impl FromArgMatches for ClusterOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<ClusterOptions, clap::Error> {
        Ok(ClusterOptions {
            matches: matches.clone(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.matches = matches.clone();
        Ok(())
    }
}

impl ClusterOptions {
    /// Returns whether the flags describe a cluster.
    pub(super) fn is_given(&self) -> bool {
        self.matches.contains_id("nodes")
    }

    /// Generates the described cluster, or else the sample cluster, in a temporary directory.
    pub(super) fn generate_state(
        &self,
        head_options: &HeadOptions,
        sample_block: SampleBlock,
    ) -> Result<(TestedState, StateCopy), Failure> {
        let (origin, text) = if self.is_given() {
            (TestedState::Generated, self.spec_text())
        } else {
            (TestedState::Sample, SAMPLE_CLUSTER)
        };
        let spec = generate::parse_spec(&text)?;

        let head = head_options.load()?;
        let mut plan = Plan::new(&spec);
        if let Some(head) = &head {
            plan = plan.with_payload(&head.bytes);
        } else if origin == TestedState::Sample {
            plan = plan.with_payload(sample_block.envelope);
        }

        let copy = StateCopy::from_plan(&plan).map_err(Failure::new)?;
        Ok((origin, copy))
    }

    /// Returns the unparsed description of the cluster, with the defaults of `generate`.
    fn spec_text(&self) -> SpecText<'_> {
        let mut text = SpecText::new(
            self.value("nodes"),
            self.value("server_ids"),
            self.value("initial_leader"),
        );
        text.nonvoters = self.value("nonvoters");
        text.initial_term = self.matches.get_one("initial_term").copied().unwrap_or(1);
        text.election = self
            .matches
            .get_one("election")
            .copied()
            .unwrap_or(Election::Named);
        text
    }

    /// Returns the value of a flag, or an empty string if it was not given.
    fn value(&self, flag_id: &str) -> &str {
        self.matches
            .get_one::<String>(flag_id)
            .map_or("", String::as_str)
    }
}
