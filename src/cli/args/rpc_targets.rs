//! Resolves the op-conductor URLs of a command, which are given as arguments or in a members file.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::input_file::error_context;
use super::members_file;
use super::secret::{self, Secret};
use crate::cli::failure::Failure;
use crate::cli::render::shell::conductor_flag;
use crate::cli::render::text::{shell_quote, shell_quote_path};
use crate::cluster::MembersFile;
use crate::member::ListedVoting;
use crate::rpc::{RpcAddress, RpcError};
use crate::status::observe::{NamedCluster, RpcTarget, RpcTargetError};
use crate::text::{redact_url, split_list};

/// The RPC port of op-conductor in the manual, which is suggested for an address without a port.
const USUAL_RPC_PORT: u16 = 8547;
const CONDUCTOR_FLAG: &str = "--conductor-rpc";
const HEADER_FLAG: &str = "--rpc-header";
const MEMBERS_FLAG: &str = "--members";

/// The op-conductors of one cluster that the operator named. The default has none, and stands for
/// the clusters of this host.
#[derive(Default)]
pub(crate) struct RpcTargets {
    /// The name of the cluster in the output: its network, or else its first URL without secrets.
    pub(crate) name: String,
    /// The name of the cluster in a members file.
    pub(crate) network: Option<String>,
    pub(crate) cluster: NamedCluster,
    pub(crate) voting: ListedVoting,
    /// The flags with which a printed `member` command finds the same cluster. This is `None` if they
    /// would show a secret.
    pub(crate) member_flags: Option<String>,
}

/// The clusters that `status` checks.
pub(crate) enum StatusTargets {
    One(Box<RpcTargets>),
    /// All networks of a members file that has several.
    Networks(Vec<NetworkTargets>),
}

/// One of several networks of a members file.
pub(crate) struct NetworkTargets {
    pub(crate) name: String,
    /// The op-conductors, or the mistake in the network's part of the file.
    pub(crate) targets: Result<RpcTargets, Failure>,
}

impl RpcTargets {
    /// Returns whether no cluster is named, so that those of this host are meant.
    pub(crate) fn is_local(&self) -> bool {
        self.cluster.targets.is_empty()
    }

    /// Returns the cluster of `targets`, which do not come from a members file.
    fn from_unlisted(targets: Vec<RpcTarget>) -> RpcTargets {
        let member_flags = targets
            .iter()
            .map(|target| Some(conductor_flag(&target.address().to_command_argument()?)))
            .collect();
        RpcTargets {
            name: first_address(&targets),
            network: None,
            cluster: NamedCluster::from_targets(targets),
            voting: ListedVoting::default(),
            member_flags,
        }
    }
}

/// Returns whether `text` has the scheme of an RPC URL. The rest is not validated.
pub(crate) fn is_http_url(text: &str) -> bool {
    text.split_once("://").is_some_and(|(scheme, _)| {
        scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https")
    })
}

/// Returns the `arguments` as URLs, or `None` if none of them is a URL.
///
/// # Errors
/// Fails if they are a mixture of URLs and directories, or if a URL lacks its scheme.
pub(crate) fn as_urls(arguments: &[PathBuf]) -> Result<Option<Vec<&str>>, Failure> {
    for argument in arguments {
        if let Some(urls) = complete_bare_addresses(argument) {
            let error = anyhow!("{} is neither a directory nor a URL", argument.display());
            return Err(Failure::new(error).hint(format!("to query an op-conductor, give {urls}")));
        }
    }

    let urls: Vec<&str> = arguments
        .iter()
        .filter_map(|argument| argument.to_str())
        .filter(|text| is_http_url(text))
        .collect();
    if urls.is_empty() {
        return Ok(None);
    }
    if urls.len() < arguments.len() {
        let error = anyhow!("URLs and state directories cannot be checked together");
        return Err(Failure::new(error).hint(
            "start every URL with http:// or https://, and check directories with a separate \
             `verify`",
        ));
    }
    Ok(Some(urls.into_iter().flat_map(split_urls).collect()))
}

/// Splits a list of URLs. A comma that no URL follows is part of a password or a query, unless it
/// ends the list.
fn split_urls(list: &str) -> Vec<&str> {
    let items = split_list(list);
    if items.len() > 1 && items.iter().all(|item| is_http_url(item)) {
        return items;
    }
    let list = list.trim_end_matches([',', ' ']);
    let mut urls = Vec::new();
    let mut start = 0;
    for (comma, _) in list.match_indices(',') {
        if is_http_url(list[comma + 1..].trim_start()) {
            urls.push(list[start..comma].trim());
            start = comma + 1;
        }
    }
    urls.push(list[start..].trim());
    urls
}

/// Returns the URLs that `argument` stands for, if it is a list of addresses without a scheme and no
/// file has that name.
pub(super) fn complete_bare_addresses(argument: &Path) -> Option<String> {
    let addresses = argument.to_str()?.split(',').map(str::trim);
    let urls: Vec<String> = addresses
        .map(complete_bare_address)
        .collect::<Option<_>>()?;
    argument.symlink_metadata().is_err().then(|| urls.join(" "))
}

/// Returns the URL for an IP address or for `host:port`.
fn complete_bare_address(text: &str) -> Option<String> {
    if let Ok(ip) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Some(format!("http://{}", SocketAddr::new(ip, USUAL_RPC_PORT)));
    }
    let (host, port) = text.rsplit_once(':')?;
    let is_address = !host.contains(['/', '@', '?', '#']) && port.parse::<u16>().is_ok();
    is_address.then(|| format!("http://{text}"))
}

/// Validates the `arguments` of `status`, each of which is a list of URLs.
pub(crate) fn from_arguments(
    arguments: &[String],
    headers: &[Secret],
) -> Result<RpcTargets, Failure> {
    let mut urls = Vec::new();
    for argument in arguments {
        if !is_http_url(argument) {
            return Err(non_url_failure(argument));
        }
        urls.extend(split_urls(argument));
    }
    from_urls(&urls, headers)
}

/// Returns the failure for an `argument` of `status` that is not an HTTP URL. Only an address or an
/// existing path is repeated, because other text may be a secret.
fn non_url_failure(argument: &str) -> Failure {
    let path = Path::new(argument);
    if let Some(urls) = complete_bare_addresses(path) {
        let error = anyhow!("{argument} is not a URL");
        return Failure::new(error).hint(format!("to query an op-conductor, give {urls}"));
    }
    if path.exists() {
        let error = anyhow!("{argument} is a path, but `status` checks only a running cluster");
        return Failure::new(error).hint(format!(
            "to check state files, run `op-conductor-init verify {}`",
            shell_quote_path(path)
        ));
    }
    let error = anyhow!("an argument is not a URL that starts with http:// or https://");
    Failure::new(error).hint(
        "give the URL of an op-conductor, such as http://HOST:8547. To check state files, run \
         `op-conductor-init verify DIR`",
    )
}

/// Validates the `urls` of the command line, and the `headers` that are sent to them.
pub(crate) fn from_urls(urls: &[&str], headers: &[Secret]) -> Result<RpcTargets, Failure> {
    let header_lines = resolve_headers(headers)?;
    let headers: Vec<&str> = header_lines.iter().map(Cow::as_ref).collect();

    let mut targets: Vec<RpcTarget> = Vec::new();
    for url in urls {
        targets.push(RpcTarget::from_url(url, &headers).map_err(|error| url_failure(url, error))?);
    }
    Ok(RpcTargets::from_unlisted(targets))
}

/// Validates the `values` of `--conductor-rpc`, each of which is a list of URLs or `@FILE`.
pub(super) fn from_conductor_flag(
    values: &[Secret],
    headers: &[Secret],
) -> Result<RpcTargets, Failure> {
    let header_lines = resolve_headers(headers)?;
    let headers: Vec<&str> = header_lines.iter().map(Cow::as_ref).collect();

    let mut targets = Vec::new();
    for value in values {
        let lists = secret::resolve_all(CONDUCTOR_FLAG, value.expose())?;
        for url in lists.iter().flat_map(|list| split_urls(list)) {
            let address = parse_address(CONDUCTOR_FLAG, url, &headers)?;
            targets.push(RpcTarget::from_address(address));
        }
    }
    Ok(RpcTargets::from_unlisted(targets))
}

/// Validates the `url` in `flag`, and the `headers` that are sent to it.
pub(crate) fn address(flag: &str, url: &Secret, headers: &[Secret]) -> Result<RpcAddress, Failure> {
    let header_lines = resolve_headers(headers)?;
    let headers: Vec<&str> = header_lines.iter().map(Cow::as_ref).collect();
    let url = secret::resolve_one(flag, url.expose())?;
    parse_address(flag, &url, &headers)
}

fn parse_address(flag: &str, url: &str, headers: &[&str]) -> Result<RpcAddress, Failure> {
    RpcAddress::parse(url, headers).map_err(|error| match error {
        RpcError::Header { .. } => Failure::new(error).context(HEADER_FLAG),
        _ => Failure::new(error).context(flag).hint(
            "give the program's HTTP URL, also if op-conductor uses a WebSocket or a socket file",
        ),
    })
}

/// Reads the URLs of one `network` from the `config.toml` of op-conductor-ops.
pub(crate) fn from_members_file(
    path: &Path,
    network: Option<&str>,
    headers: &[Secret],
) -> Result<RpcTargets, Failure> {
    let header_lines = resolve_headers(headers)?;
    let headers: Vec<&str> = header_lines.iter().map(Cow::as_ref).collect();

    let file = members_file::read(MEMBERS_FLAG, path)?;
    from_network(&file, path, network, &headers)
}

/// Reads the URLs of all networks from the `config.toml` of op-conductor-ops.
///
/// # Errors
/// Fails if the file cannot be read, or if none of its networks can be queried.
pub(crate) fn from_all_networks(path: &Path, headers: &[Secret]) -> Result<StatusTargets, Failure> {
    let header_lines = resolve_headers(headers)?;
    let headers: Vec<&str> = header_lines.iter().map(Cow::as_ref).collect();

    let file = members_file::read(MEMBERS_FLAG, path)?;
    let names = file.network_names();
    if names.len() < 2 {
        let targets = from_network(&file, path, None, &headers)?;
        return Ok(StatusTargets::One(Box::new(targets)));
    }
    let mut networks = Vec::new();
    for name in names {
        let targets = from_network(&file, path, Some(&name), &headers);
        networks.push(NetworkTargets { name, targets });
    }
    if networks.iter().all(|network| network.targets.is_err()) {
        networks.swap_remove(0).targets?;
    }
    Ok(StatusTargets::Networks(networks))
}

/// Returns the op-conductors of one `network` of `file`, which was read from `path`.
fn from_network(
    file: &MembersFile,
    path: &Path,
    network: Option<&str>,
    headers: &[&str],
) -> Result<RpcTargets, Failure> {
    let list = file
        .find_list_of_network(network)
        .map_err(|error| members_file::to_failure(MEMBERS_FLAG, path, error))?;
    let mut cluster = NamedCluster::from_members_file(file, list, headers)
        .map_err(|error| members_failure(path, error))?;
    for address in cluster
        .targets
        .iter_mut()
        .flat_map(RpcTarget::addresses_mut)
    {
        address.ca_file = file.ca_file(path);
    }
    let name = list
        .network
        .clone()
        .unwrap_or_else(|| first_address(&cluster.targets));
    let mut member_flags = format!(" {MEMBERS_FLAG} {}", shell_quote_path(path));
    if let Some(network) = network {
        member_flags += &format!(" --network {}", shell_quote(network));
    }
    // Standard input and a pipe cannot be read a second time.
    let can_repeat = headers.is_empty() && path.is_file();
    Ok(RpcTargets {
        name,
        network: list.network.clone(),
        cluster,
        voting: ListedVoting::new(file, list),
        member_flags: can_repeat.then_some(member_flags),
    })
}

/// Returns one line per header, with each `@FILE` replaced by its content.
fn resolve_headers(headers: &[Secret]) -> Result<Vec<Cow<'_, str>>, Failure> {
    let mut lines = Vec::new();
    for header in headers {
        lines.extend(secret::resolve_all(HEADER_FLAG, header.expose())?);
    }
    Ok(lines)
}

fn first_address(targets: &[RpcTarget]) -> String {
    targets
        .first()
        .map(|target| target.address().to_string())
        .unwrap_or_default()
}

/// Returns the failure for an invalid `url`, or for an invalid header.
fn url_failure(url: &str, error: RpcError) -> Failure {
    match error {
        RpcError::Header { .. } => Failure::new(error).context(HEADER_FLAG),
        _ => Failure::new(error).context(redact_url(url)),
    }
}

/// Returns the failure for a members file whose URLs cannot be used, or for an invalid header.
fn members_failure(path: &Path, error: RpcTargetError) -> Failure {
    let context = error_context(MEMBERS_FLAG, path);
    match error {
        RpcTargetError::InvalidUrl { cause, .. } if matches!(*cause, RpcError::Header { .. }) => {
            Failure::new(*cause).context(HEADER_FLAG)
        }
        RpcTargetError::InvalidUrl { .. } | RpcTargetError::NothingManaged => Failure::new(error).context(context),
        RpcTargetError::MissingUrl { .. } => Failure::new(error).context(context).hint(
            "give the config.toml of op-conductor-ops, with that URL filled in, or with \
             managed = false for another operator's server. `member list --format toml` drafts one. To compare the membership with another \
             kind of file, use `status --expect`",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commas_separate_urls_but_not_the_parts_of_one() {
        let arguments =
            ["http://a:1,https://u:p,w@b, http://c/?x=1,2,", "http://d"].map(PathBuf::from);
        assert_eq!(
            as_urls(&arguments).ok().flatten().unwrap(),
            [
                "http://a:1",
                "https://u:p,w@b",
                "http://c/?x=1,2",
                "http://d"
            ]
        );
    }

    #[test]
    fn cert_path_is_relative_to_the_members_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.toml");
        let config = "cert_path = 'ca.pem'\n[networks.n]\nsequencers = ['a']\n[sequencers.a]\n\
                      raft_addr = 'a:1'\nconductor_rpc_url = 'https://a:2'\nnode_rpc_url = 'https://a:3'";
        std::fs::write(&path, config).unwrap();

        let mut targets = from_members_file(&path, None, &[]).unwrap().cluster.targets;
        let ca_files: Vec<_> = targets[0]
            .addresses_mut()
            .map(|address| address.ca_file.clone())
            .collect();
        assert_eq!(ca_files, vec![Some(dir.path().join("ca.pem")); 2]);
    }
}
