//! What a node is started from: raft alone, or an image of op-conductor with the flags that it
//! knows.

use std::collections::BTreeSet;

use super::cluster::{DATA, raft_arguments};
use super::container::{Container, Launch};
use super::image::Image;
use super::network::Site;
use super::target::Target;
use super::{Cause, Error, RPC_PORT, START_TIMEOUT, wait};

/// Path of the rollup configuration in the container.
pub(super) const ROLLUP_PATH: &str = "rollup.json";
/// The least that op-conductor accepts as a rollup configuration.
const ROLLUP: &[u8] = include_bytes!("../../oracle/op-conductor/rollup.json");

/// An image of op-conductor that was asked for its version and its flags.
#[derive(Debug, Clone)]
pub struct ConductorImage {
    pub(super) image: Image,
    /// Version that it reports, such as `v0.9.4`; releases before somebody set it say v0.0.1.
    pub version: Option<String>,
    /// Names of its flags; none of raft alone.
    pub(super) flags: BTreeSet<String>,
    /// The arguments that come from the user's settings.
    pub(super) user_arguments: Vec<String>,
    pub(super) rollup: Vec<u8>,
}

impl ConductorImage {
    /// Asks the image for its `--help`: an unknown flag is fatal, and releases differ in them.
    ///
    /// # Errors
    /// It isn't an op-conductor, or Docker failed.
    pub async fn of(image: Image, site: &Site) -> Result<ConductorImage, Error> {
        let help = help(&image, site).await?;
        let flags: BTreeSet<String> = help.iter().flat_map(|line| flags_in(line)).collect();
        if !flags.contains("raft.server.id") {
            return Err(Error::NoImage {
                image: image.name,
                reason: Cause::NotOpConductor,
            });
        }
        let version = version_in(&help);
        Ok(ConductorImage {
            image,
            version,
            flags,
            user_arguments: Vec::new(),
            rollup: ROLLUP.to_vec(),
        })
    }

    /// Returns the program that a target's image contains.
    pub(super) async fn for_target(
        target: &Target,
        image: Image,
        site: &Site,
    ) -> Result<ConductorImage, Error> {
        if target.has_conductor() {
            return ConductorImage::of(image, site).await;
        }
        Ok(ConductorImage {
            image,
            version: None,
            flags: BTreeSet::new(),
            user_arguments: Vec::new(),
            rollup: Vec::new(),
        })
    }

    pub(super) fn is_raft(&self) -> bool {
        self.flags.is_empty()
    }

    /// Arguments of node `id` whose others reach it at `host` and `port`, those that this image
    /// knows. It finds its op-node and its execution client at these URLs. `more` are arguments
    /// as `--name=value`, and count before the user's.
    pub(super) fn arguments(
        &self,
        id: &str,
        (host, port): (&str, u16),
        [node, client]: &[String; 2],
        more: &[&str],
    ) -> Vec<String> {
        if self.is_raft() {
            return raft_arguments(id, (host, port));
        }
        // Without --consensus.advertised, it listens on all addresses and advertises
        // --consensus.addr.
        let advertises = self.flags.contains("consensus.advertised");
        // Seconds that the head may be old: a stub's is always new, but the real stack's chain
        // begins before all programs run, and a leader that finds itself unhealthy gives
        // leadership away.
        let unsafe_interval = if node == client { "10" } else { "120" };
        let wanted = [
            format!(
                "--consensus.addr={}",
                if advertises { "0.0.0.0" } else { host }
            ),
            format!("--consensus.advertised={host}:{port}"),
            format!("--consensus.port={port}"),
            format!("--raft.server.id={id}"),
            format!("--raft.storage.dir={DATA}"),
            "--raft.bootstrap=false".to_owned(),
            format!("--node.rpc={node}"),
            format!("--execution.rpc={client}"),
            "--rpc.addr=0.0.0.0".to_owned(),
            format!("--rpc.port={RPC_PORT}"),
            format!("--rollup.config=/{ROLLUP_PATH}"),
            "--healthcheck.interval=1".to_owned(),
            format!("--healthcheck.unsafe-interval={unsafe_interval}"),
            "--healthcheck.min-peer-count=1".to_owned(),
            "--log.level=DEBUG".to_owned(),
            "--log.format=logfmt".to_owned(),
        ];
        let supported = wanted
            .into_iter()
            .chain(more.iter().map(ToString::to_string))
            .filter(|argument| flags_in(argument).any(|flag| self.flags.contains(&flag)));
        // If a flag is repeated, the last value wins.
        self.user_arguments
            .iter()
            .cloned()
            .chain(supported)
            .collect()
    }
}

/// Lines that the image prints when it is asked for help.
async fn help(image: &Image, site: &Site) -> Result<Vec<String>, Error> {
    let launch = Launch {
        image,
        command: vec!["--help".to_owned()],
        host: None,
        files: &[],
        directory: None,
    };
    let container = Container::start(site, &site.next_name("help"), launch).await?;
    wait(START_TIMEOUT, || async { container.exit_code().await }).await?;
    let lines = container.lines().await?;
    container.remove().await?;
    Ok(lines.into_iter().map(|line| line.text).collect())
}

/// The flags that a line of help names, without their dashes.
fn flags_in(line: &str) -> impl Iterator<Item = String> + '_ {
    let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    line.split([' ', '\t', ',', '[', '('])
        .filter_map(move |word| {
            let name = word.strip_prefix("--")?;
            let name = &name[..name.find(|c| !is_part(c)).unwrap_or(name.len())];
            (!name.is_empty()).then(|| name.to_owned())
        })
}

/// The line after `VERSION:`, without commit and date. (urfave/cli v2 template.go AppHelpTemplate,
/// op-service/version.go FormatVersion)
fn version_in(help: &[String]) -> Option<String> {
    let mut lines = help
        .iter()
        .map(|line| line.trim())
        .skip_while(|line| *line != "VERSION:");
    let is_stamp = |part: &&str| part.len() >= 8 && part.chars().all(|c| c.is_ascii_hexdigit());
    let parts: Vec<&str> = lines
        .nth(1)?
        .split('-')
        .filter(|part| !is_stamp(part))
        .collect();
    Some(parts.join("-")).filter(|version| !version.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_found_in_help() {
        let line = "   --consensus.addr value, --old.name=x    Address (--rpc.port) to listen ($OP_CONDUCTOR_CONSENSUS_ADDR)";
        assert_eq!(
            flags_in(line).collect::<Vec<_>>(),
            ["consensus.addr", "old.name", "rpc.port"]
        );
        assert_eq!(flags_in("-- no flag -x").count(), 0);
    }

    #[test]
    fn help_tells_the_version() {
        let help = |text: &str| text.lines().map(str::to_owned).collect::<Vec<_>>();
        let version = |text: &str| version_in(&help(text));
        assert_eq!(
            version("NAME:\n   x\nVERSION:\n   v0.9.4-1234abcd-1747561234\n\nFLAGS:").as_deref(),
            Some("v0.9.4")
        );
        assert_eq!(
            version("VERSION:\n   v0.1.0-rc.1-1234abcd-1724000000\n").as_deref(),
            Some("v0.1.0-rc.1")
        );
        assert_eq!(version("VERSION:\n   v0.0.1\n").as_deref(), Some("v0.0.1"));
        assert_eq!(version("NAME:\n"), None);
    }
}
