//! An op-conductor image with the version and flags that its `--help` lists, and the arguments with
//! which it is started.

use std::collections::BTreeSet;

use super::node_spec::{NodeSpec, STORAGE_DIR};
use super::sequencer_containers::SequencerUrls;
use super::trial_run::{TrialRun, run_help};
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::interface::conductor_help::{
    FlagDefaults, FlagVariables, parse_flag_defaults, parse_flag_variables,
};
use crate::gate::settings::{Phase, ReleaseSettings};
use crate::gate::{Cause, Error, owned_arguments};
use crate::payload::{Feature, Release};

/// The path of the rollup configuration in the container, without the leading slash.
pub(crate) const ROLLUP_CONFIG_PATH: &str = "gate/rollup.json";
/// The smallest rollup configuration that op-conductor accepts.
const MINIMAL_ROLLUP_CONFIG: &[u8] = include_bytes!("../../../oracle/op-conductor/rollup.json");

/// The version that the first releases report, and every build without a version of its own.
const PLACEHOLDER_VERSION: &str = "v0.0.1";

/// An op-conductor image whose version and supported flags are known.
#[derive(Debug, Clone)]
pub struct ConductorImage {
    pub(crate) image: Image,
    /// The version that op-conductor reports, such as `v0.9.4`. Early releases all report
    /// `v0.0.1`.
    pub version: Option<String>,
    /// The names of the supported flags, without dashes. The set is empty if the image contains a
    /// Raft-only node.
    pub(crate) flags: BTreeSet<String>,
    /// The supported flags that the help does not list, as far as they were tried.
    pub(crate) hidden_flags: BTreeSet<String>,
    pub(crate) flag_defaults: FlagDefaults,
    pub(crate) variables: FlagVariables,
    /// The entry of the release table, if the image is known to contain that release.
    pub(crate) release: Option<Release>,
    /// The id of the image's own user.
    pub(crate) uid: u64,
    pub(in crate::gate) settings: ReleaseSettings,
    /// The purpose of the next start, which decides which of the settings are overridden.
    phase: Phase,
    /// The content of the file that is passed as `--rollup.config`.
    pub(crate) rollup_config: Vec<u8>,
}

impl ConductorImage {
    /// Runs the image with `--help` to learn its flags, because releases differ in them and exit on
    /// an unknown one.
    ///
    /// # Errors
    /// Fails if the image does not contain op-conductor, or if Docker fails.
    pub async fn from_image(image: Image, network: &Network) -> Result<ConductorImage, Error> {
        let mut reason = Cause::NoCommand;
        for command_prefix in possible_command_prefixes(&image) {
            let image = Image {
                command_prefix,
                ..image.clone()
            };
            let help = run_help(&image, Vec::new(), network).await?;
            match ConductorImage::from_help(&image, &help) {
                Ok(program) => return Ok(program),
                Err(cause) => reason = cause,
            }
        }
        Err(Error::NoImage {
            image: image.name,
            reason,
        })
    }

    /// Describes the program that has printed `help`. Fails if it is not op-conductor.
    pub(in crate::gate) fn from_help(
        image: &Image,
        help: &TrialRun,
    ) -> Result<ConductorImage, Cause> {
        let lines = &help.lines;
        let flags: BTreeSet<String> = lines
            .iter()
            .flat_map(|line| parse_flag_names(line))
            .map(str::to_owned)
            .collect();
        if !flags.contains("raft.server.id") {
            if help.has_failed() {
                let last_line = help.reason();
                return Err(Cause::HelpFailed { last_line });
            }
            return Err(Cause::NotOpConductor);
        }
        let version = parse_version(lines);
        Ok(ConductorImage {
            image: image.clone(),
            release: version.as_deref().and_then(find_listed_release),
            version,
            flags,
            hidden_flags: BTreeSet::new(),
            flag_defaults: parse_flag_defaults(lines),
            variables: parse_flag_variables(lines),
            uid: help.uid,
            settings: ReleaseSettings::default(),
            phase: Phase::Checks,
            rollup_config: MINIMAL_ROLLUP_CONFIG.to_vec(),
        })
    }

    /// Describes the Raft-only node in `image`.
    pub(in crate::gate) fn raft_only(image: Image) -> ConductorImage {
        ConductorImage {
            image,
            version: None,
            flags: BTreeSet::new(),
            hidden_flags: BTreeSet::new(),
            flag_defaults: FlagDefaults::new(),
            variables: FlagVariables::new(),
            release: None,
            uid: 0,
            settings: ReleaseSettings::default(),
            phase: Phase::Checks,
            rollup_config: Vec::new(),
        }
    }

    /// Returns whether the image contains a Raft-only node instead of op-conductor.
    pub(crate) fn is_raft_only(&self) -> bool {
        self.flags.is_empty()
    }

    /// Returns the names of the flags that have their own entry in the help, without dashes.
    pub(crate) fn listed_flags(&self) -> BTreeSet<String> {
        self.flag_defaults
            .keys()
            .filter_map(|flag| parse_flag_name(flag))
            .map(str::to_owned)
            .collect()
    }

    /// Returns whether the release table says that this release never had `feature`.
    pub(crate) fn lacks(&self, feature: Feature) -> bool {
        self.release.is_some_and(|release| !release.has(feature))
    }

    /// Returns whether the release table says that this release has `feature`.
    pub(crate) fn is_known_to_have(&self, feature: Feature) -> bool {
        self.release.is_some() && !self.lacks(feature)
    }

    /// Returns the port on which the release serves its metrics to other containers, if it does.
    pub(crate) fn metrics_port(&self) -> Option<u16> {
        if !self.supports("--metrics.enabled") {
            return None;
        }
        self.settings.metrics_port()
    }

    /// Returns the same program, to be started for `phase`.
    pub(in crate::gate) fn in_phase(&self, phase: Phase) -> ConductorImage {
        ConductorImage {
            phase,
            ..self.clone()
        }
    }

    /// Returns the arguments that start `node`.
    ///
    /// The gate's own arguments and `extra_flags` (each as `--name=value`) are omitted if the image
    /// does not support them. They come last and override the user's arguments, because the
    /// last value of a repeated flag wins.
    pub(in crate::gate) fn arguments(
        &self,
        node: &NodeSpec<'_>,
        urls: &SequencerUrls,
        extra_flags: &[&str],
    ) -> Vec<String> {
        if self.is_raft_only() {
            return node.raft_only_arguments();
        }
        let mut gate_arguments = self.base_arguments(node, urls);
        if !self.settings.lacks_rollup_config {
            gate_arguments.push(format!("--rollup.config=/{ROLLUP_CONFIG_PATH}"));
        }
        let phase = if urls.is_stub {
            self.phase
        } else {
            Phase::RealStack
        };
        gate_arguments.extend(self.settings.gate_arguments(phase));
        gate_arguments.extend(owned_arguments(extra_flags));
        gate_arguments.retain(|argument| self.supports(argument));

        let mut arguments = self.settings.arguments.clone();
        arguments.extend(gate_arguments);
        arguments
    }

    /// Returns the arguments that the gate passes to every op-conductor, including those that this
    /// image does not support.
    fn base_arguments(&self, node: &NodeSpec<'_>, urls: &SequencerUrls) -> Vec<String> {
        // A release without --consensus.advertised listens on all addresses and advertises
        // --consensus.addr.
        let consensus_host = if self.flags.contains("consensus.advertised") {
            "0.0.0.0"
        } else {
            node.address.host
        };
        vec![
            format!("--consensus.addr={consensus_host}"),
            format!("--consensus.advertised={}", node.address),
            format!("--consensus.port={}", node.address.port),
            format!("--raft.server.id={}", node.id),
            format!("--raft.storage.dir={STORAGE_DIR}"),
            format!("--node.rpc={}", urls.op_node),
            format!("--execution.rpc={}", urls.execution_client),
            "--rpc.addr=0.0.0.0".to_owned(),
            format!("--rpc.port={}", self.image.rpc_port),
            format!(
                "--rollup-boost.next-healthcheck-url={}/healthz.json",
                urls.execution_client
            ),
            "--log.level=DEBUG".to_owned(),
            "--log.format=logfmt".to_owned(),
        ]
    }

    /// Returns whether the image has the flag that `argument` sets.
    pub(crate) fn supports(&self, argument: &str) -> bool {
        parse_flag_names(argument).any(|name| self.flags.contains(name))
    }
}

/// Returns the release that the table lists under the version which an image reports.
fn find_listed_release(version: &str) -> Option<Release> {
    Release::find(version)
        .filter(|release| version != PLACEHOLDER_VERSION && Release::all().contains(release))
}

/// Returns the arguments that may have to precede op-conductor's flags, most likely first, if no
/// container of the settings says how the image is started.
///
/// The image's `CMD` comes first, because it names the program if the entry point is an init
/// program, and otherwise has flags that a deployment without arguments gets. A last argument
/// that asks for the help or the version is a placeholder that every deployment replaces. The
/// whole `CMD` is dropped if the command with it does not run op-conductor.
fn possible_command_prefixes(image: &Image) -> Vec<Vec<String>> {
    const PLACEHOLDERS: [&str; 5] = ["--help", "-h", "help", "--version", "-v"];
    let mut command = image.command_prefix.clone();
    command.pop_if(|last| PLACEHOLDERS.contains(&last.as_str()));

    let mut prefixes = Vec::new();
    if !command.is_empty() {
        prefixes.push(command);
    }
    if !image.entry_point.is_empty() {
        prefixes.push(Vec::new());
    }
    prefixes
}

/// Returns the names of the long flags that appear in `text`, without their dashes.
fn parse_flag_names(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', '\t', ',', '[', '('])
        .filter_map(parse_flag_name)
}

/// Returns the name in a token such as `--name=value`, or `None` if the token is not a long flag.
pub(crate) fn parse_flag_name(token: &str) -> Option<&str> {
    let rest = token.strip_prefix("--")?;
    let name_len = rest.find(|c| !is_flag_name_char(c)).unwrap_or(rest.len());
    if name_len == 0 {
        return None;
    }
    Some(&rest[..name_len])
}

fn is_flag_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_')
}

/// Returns the version on the line after `VERSION:`, without the commit hash and the date.
/// (urfave/cli v2 template.go AppHelpTemplate, op-service/version.go FormatVersion)
fn parse_version(help: &[String]) -> Option<String> {
    let heading_index = help.iter().position(|line| line.trim() == "VERSION:")?;
    let full_version = help.get(heading_index + 1)?.trim();
    let parts: Vec<&str> = full_version
        .split('-')
        .filter(|part| !is_commit_or_date(part))
        .collect();
    let version = parts.join("-");
    if version.is_empty() {
        None
    } else {
        Some(version)
    }
}

/// Returns whether a part of a version is an abbreviated commit hash or a Unix timestamp.
fn is_commit_or_date(part: &str) -> bool {
    part.len() >= 8 && part.chars().all(|c| c.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version_in(help: &str) -> Option<String> {
        let lines: Vec<String> = help.lines().map(str::to_owned).collect();
        parse_version(&lines)
    }

    #[test]
    fn flag_names_are_parsed_from_help() {
        let line = "   --consensus.addr value, --old.name=x    Address (--rpc.port) to listen \
                    ($OP_CONDUCTOR_CONSENSUS_ADDR)";
        assert_eq!(
            parse_flag_names(line).collect::<Vec<_>>(),
            ["consensus.addr", "old.name", "rpc.port"]
        );
        assert_eq!(parse_flag_names("-- no flag -x").count(), 0);
    }

    #[test]
    fn only_a_listed_version_identifies_a_release() {
        assert_eq!(find_listed_release("v1.13.7").unwrap().name, "v0.7.3");
        assert_eq!(find_listed_release("v0.7.1").unwrap().name, "v0.7.1");
        for version in [PLACEHOLDER_VERSION, "v0.0.0", "v0.2.7", "untagged"] {
            assert_eq!(find_listed_release(version), None, "{version}");
        }
    }

    #[test]
    fn version_is_parsed_from_help_without_commit_and_date() {
        assert_eq!(
            version_in("NAME:\n   x\nVERSION:\n   v0.9.4-1234abcd-1747561234\n\nFLAGS:").as_deref(),
            Some("v0.9.4")
        );
        assert_eq!(
            version_in("VERSION:\n   v0.1.0-rc.1-1234abcd-1724000000\n").as_deref(),
            Some("v0.1.0-rc.1")
        );
        assert_eq!(
            version_in("VERSION:\n   v0.0.1\n").as_deref(),
            Some("v0.0.1")
        );
        assert_eq!(version_in("NAME:\n"), None);
    }
}
