//! generate's flags, to try a cluster that isn't written yet.

use clap::builder::Resettable;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use super::state_source::Source;
use crate::cli::args::unsafe_head::HeadOptions;
use crate::cli::commands::generate;
use crate::cli::failure::Failure;
use crate::cluster::{ClusterSpec, Election, SpecText};
use crate::gate::{SAMPLE_HEAD, StateCopy};
use crate::plan::Plan;

/// Those of generate's flags that describe a cluster.
const FLAGS: [&str; 6] = [
    "nodes",
    "server_ids",
    "initial_leader",
    "nonvoters",
    "election",
    "initial_term",
];
const HEADING: &str = "Cluster to generate, instead of --state-dir";

/// What is tried when nothing is named.
const SAMPLE: SpecText<'_> = SpecText::new(
    "sequencer-1:50050,sequencer-2:50050,sequencer-3:50050",
    "sequencer-1,sequencer-2,sequencer-3",
    "sequencer-2",
);

/// The values of [`FLAGS`].
#[derive(Debug)]
pub(crate) struct ClusterOptions(ArgMatches);

impl Args for ClusterOptions {
    fn augment_args(command: Command) -> Command {
        // Here they are given together, or not at all.
        let here = |flag: &Arg| match flag
            .clone()
            .required_unless_present(Resettable::Reset)
            .help_heading(HEADING)
        {
            flag if flag.get_id() == "nodes" => {
                flag.requires("initial_leader").conflicts_with("state_dir")
            }
            flag => flag.requires("nodes"),
        };
        let all = generate::Options::augment_args(Command::new("generate"));
        let flags = all
            .get_arguments()
            .filter(|flag| FLAGS.contains(&flag.get_id().as_str()));
        command.next_help_heading(HEADING).args(flags.map(here))
    }

    fn augment_args_for_update(command: Command) -> Command {
        ClusterOptions::augment_args(command)
    }
}

impl FromArgMatches for ClusterOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<ClusterOptions, clap::Error> {
        Ok(ClusterOptions(matches.clone()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        ClusterOptions::from_arg_matches(matches).map(|given| *self = given)
    }
}

impl ClusterOptions {
    pub(crate) fn is_given(&self) -> bool {
        self.0.contains_id("nodes")
    }

    /// The state that generate would write, or the sample.
    pub(crate) fn stage(&self, head: &HeadOptions) -> Result<(Source, StateCopy), Failure> {
        let word = |flag| self.0.get_one::<String>(flag).map_or("", String::as_str);
        let mut text = SpecText::new(word("nodes"), word("server_ids"), word("initial_leader"));
        text.nonvoters = word("nonvoters");
        text.initial_term = self.0.get_one("initial_term").copied().unwrap_or(1);
        text.election = self
            .0
            .get_one("election")
            .copied()
            .unwrap_or(Election::Named);
        let (source, text, sample) = if self.is_given() {
            (Source::Generated, text, None)
        } else {
            (Source::Sample, SAMPLE, Some(SAMPLE_HEAD))
        };
        let spec = ClusterSpec::parse(&text).map_err(|errors| generate::spec_failure(&errors))?;
        let head = head.load()?.map(|head| head.bytes);
        let plan = head
            .as_deref()
            .or(sample)
            .into_iter()
            .fold(Plan::new(&spec), Plan::with_payload);
        Ok((
            source,
            StateCopy::generated(&plan).map_err(Failure::unable)?,
        ))
    }
}
