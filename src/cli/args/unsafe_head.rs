//! The flags that read the unsafe head from a file or from execution clients.

use std::borrow::Cow;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::secret::{self, Secret};
use super::standard_streams::STREAM_PATH;
use crate::cli::failure::Failure;
use crate::cli::render::output::notice;
use crate::clients::{ClientAddress, ClientKind};
use crate::cluster::ClusterSpec;
use crate::generate::{self, FetchedHead, HeadError};
use crate::head::{
    BlockId, Endpoint, Error, JsonError, RpcError, Source, UnsafeHead, fetch_head, load,
};
use crate::payload::{EnvelopeError, HashMatch, Head, UPGRADE_HINT};
use crate::rpc::CERTIFICATE_HINT;

const EXECUTION_RPC_FLAG: &str = "--execution-rpc";
const HEADER_FLAG: &str = "--rpc-header";

const EXECUTION_RPC_HELP: &str = "Execution client to read the unsafe head from";

/// The part of the long help of `--execution-rpc` that describes the requests.
pub(crate) const EXECUTION_RPC_DETAILS: &str = "\
Requests time out after 10 s. Credentials in the URL are sent as basic authentication, and @FILE \
reads the URL from a file.

http_proxy, https_proxy, all_proxy and no_proxy apply as in curl and Go, in lower or upper case, \
except to loopback addresses. The built-in root certificates are trusted, together with those in \
SSL_CERT_FILE, or the system's if that variable is not set. HTTP redirects are not followed, \
because they would send the values of --rpc-header to another server.

Some forks of the OP Stack, such as Mantle, add transaction types or fields. If a transaction \
cannot be encoded so that it matches its hash, its bytes are fetched with \
eth_getRawTransactionByHash, or else with eth_getRawTransactionByBlockHashAndIndex. A saved \
response of eth_getBlockByNumber lacks these bytes, so on such a chain the file of --unsafe-head \
must contain an SSZ envelope or a response of engine_getPayload.";

/// The flags that select the unsafe head to store.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "Unsafe head")]
pub(crate) struct HeadOptions {
    /// File to read the unsafe head from, or - for standard input
    ///
    /// The file must contain an SSZ envelope, or the JSON response of engine_getPayloadV3,
    /// engine_getPayloadV4 or eth_getBlockByNumber (with full transactions).
    #[arg(long, value_name = "FILE", conflicts_with = "execution_rpc")]
    unsafe_head: Option<PathBuf>,

    // `generate` and `recover plan` make this flag repeatable, and replace its help.
    #[arg(
        long,
        value_name = "URL",
        action = clap::ArgAction::Set,
        help = EXECUTION_RPC_HELP,
        long_help = format!("{EXECUTION_RPC_HELP}\n\n{EXECUTION_RPC_DETAILS}")
    )]
    execution_rpc: Vec<Secret>,

    /// Block to request from --execution-rpc: latest, a block number or a block hash [default:
    /// latest]
    #[arg(long, value_name = "BLOCK", conflicts_with = "unsafe_head")]
    block: Option<BlockId>,

    /// HTTP header for --execution-rpc. Pass 'Name: value', or @FILE with one header per line.
    /// Repeatable
    #[arg(long, value_name = "HEADER", conflicts_with = "unsafe_head")]
    rpc_header: Vec<Secret>,

    /// Accept the unsafe head even if its content does not match its block hash
    // This flag has no environment variable, because a forgotten one would disable the check
    // permanently.
    #[arg(long)]
    no_hash_check: bool,
}

impl HeadOptions {
    /// Returns whether a source for the unsafe head was given.
    #[cfg(feature = "gate")]
    pub(crate) fn is_given(&self) -> bool {
        self.unsafe_head.is_some() || !self.execution_rpc.is_empty()
    }

    /// Returns all execution clients, whether or not they have a server id.
    pub(crate) fn clients(&self) -> Result<Vec<ClientAddress>, Failure> {
        resolve_clients(&self.execution_rpc, &self.rpc_header)
    }

    /// Returns the values of `--rpc-header`.
    pub(crate) fn headers(&self) -> &[Secret] {
        &self.rpc_header
    }

    /// Returns these options without the clients of the form `ID=URL`, which do not dictate the
    /// head.
    pub(crate) fn without_named_clients(&self) -> Result<HeadOptions, Failure> {
        self.check_single_bare_url()?;
        let mut options = self.clone();
        options
            .execution_rpc
            .retain(|value| split_server_id(value.expose()).0.is_none());
        if options.execution_rpc.is_empty() {
            options.rpc_header.clear();
        }
        Ok(options)
    }

    /// Fails if several URLs have no server id, because each of them would dictate the head.
    fn check_single_bare_url(&self) -> Result<(), Failure> {
        let values = self.execution_rpc.iter();
        let bare_urls = values.filter(|value| split_server_id(value.expose()).0.is_none());
        if bare_urls.count() > 1 {
            let error = anyhow!("{EXECUTION_RPC_FLAG}: only one URL can be without a server id");
            return Err(Failure::new(error).hint("pass each server's client as ID=URL"));
        }
        Ok(())
    }

    /// Returns whether the selected block is the latest block of the execution client.
    pub(crate) fn selects_latest_block(&self) -> bool {
        self.unsafe_head.is_none()
            && !self.execution_rpc.is_empty()
            && matches!(self.block, None | Some(BlockId::Latest))
    }

    /// Returns the flag that names the source, for use in messages. It never includes the URL.
    pub(crate) fn describe_source(&self) -> String {
        match &self.unsafe_head {
            Some(path) => format!("--unsafe-head {}", path.display()),
            None => EXECUTION_RPC_FLAG.to_owned(),
        }
    }

    /// Loads the selected block, if a source was given.
    pub(crate) fn load(&self) -> Result<Option<UnsafeHead>, Failure> {
        let source = match (&self.unsafe_head, self.endpoint()?) {
            (Some(path), _) => file_source(path)?,
            (None, Some(endpoint)) => Source::Rpc(endpoint, self.block.unwrap_or(BlockId::Latest)),
            (None, None) => return Ok(None),
        };
        let head = load(&source, !self.no_hash_check).map_err(|error| self.load_failure(error))?;
        warn_if_incomplete(&head);
        Ok(Some(head))
    }

    /// Fetches the selected block for the new cluster `spec`, and compares it with the execution
    /// clients and with `op_nodes`. Returns `None` if no execution client was given.
    pub(crate) fn fetch_for_new_cluster(
        &self,
        spec: &ClusterSpec,
        op_nodes: Vec<ClientAddress>,
    ) -> Result<Option<FetchedHead>, Failure> {
        if self.execution_rpc.is_empty() {
            return Ok(None);
        }
        self.check_single_bare_url()?;
        let mut clients = self.clients()?;
        if self.selects_latest_block() {
            clients.extend(op_nodes);
        }

        let mut options = generate::HeadOptions::new(&clients);
        options.block = self.block.unwrap_or(BlockId::Latest);
        options.check_hash = !self.no_hash_check;
        let fetched = generate::fetch_unsafe_head(spec, &options).map_err(|error| match error {
            HeadError::Load(error) => self.load_failure(error),
            error => error.into(),
        })?;
        warn_if_incomplete(&fetched.unsafe_head);
        Ok(Some(fetched))
    }

    /// Reads the identity of the block in the file of `--unsafe-head`. Returns `None` for other
    /// sources, because reading a stream or querying a client can block.
    pub(crate) fn read_file_head(&self) -> Result<Option<Head>, Error> {
        let Some(path) = &self.unsafe_head else {
            return Ok(None);
        };
        let is_stream = path.as_os_str() == STREAM_PATH
            || path.metadata().is_ok_and(|metadata| !metadata.is_file());
        if is_stream {
            return Ok(None);
        }
        let block = load(&Source::File(path.clone()), !self.no_hash_check)?;
        Ok(Some(block.head))
    }

    /// Fetches the identity of the latest block whatever `--block` selects, if an execution client
    /// was given.
    pub(crate) fn fetch_latest(&self) -> Result<Option<Head>, Failure> {
        self.endpoint()?.as_ref().map(fetch_latest_head).transpose()
    }

    /// Returns the execution client, if one was given. Fails if other flags require a missing one.
    fn endpoint(&self) -> Result<Option<Endpoint>, Failure> {
        if let Some(url) = self.execution_rpc.first() {
            return resolve_endpoint(EXECUTION_RPC_FLAG, url, &self.rpc_header).map(Some);
        }
        let dependent_flag = if self.block.is_some() {
            "--block"
        } else if !self.rpc_header.is_empty() {
            HEADER_FLAG
        } else {
            return Ok(None);
        };
        Err(Failure::new(anyhow!(
            "{dependent_flag} requires {EXECUTION_RPC_FLAG} URL"
        )))
    }

    /// Converts an error of loading the block into a failure that names the responsible flag.
    fn load_failure(&self, error: Error) -> Failure {
        let hint = hint_for_load_error(&error);
        Failure::new(error)
            .context(self.describe_source())
            .optional_hint(hint)
    }
}

/// Warns if op-conductor cannot store the block completely.
fn warn_if_incomplete(head: &UnsafeHead) {
    if head.hash == Some(HashMatch::OnlyAsIsthmus) {
        notice(
            "warning: op-conductor cannot store this Isthmus block completely, because the chain \
             has never had a withdrawal. Make sure that every execution client is at this block. \
             If a client is at the parent block, op-node rejects the block that op-conductor posts",
        );
    }
}

/// The flags of the execution client that `restore` compares the unsafe head with.
#[derive(Debug, clap::Args)]
pub(crate) struct ClientOptions {
    /// Execution client to compare the restored unsafe head with. The restore is refused unless
    /// the client is at that block or at its parent
    #[arg(long, value_name = "URL")]
    execution_rpc: Option<Secret>,

    /// HTTP header for --execution-rpc. Pass 'Name: value', or @FILE with one header per line.
    /// Repeatable
    #[arg(long, value_name = "HEADER", requires = "execution_rpc")]
    rpc_header: Vec<Secret>,
}

impl ClientOptions {
    pub(crate) fn is_given(&self) -> bool {
        self.execution_rpc.is_some()
    }

    /// Returns the execution client, if one was given.
    pub(crate) fn endpoint(&self) -> Result<Option<Endpoint>, Failure> {
        match &self.execution_rpc {
            Some(url) if split_clients(url).iter().any(|(id, _)| id.is_some()) => {
                let error = anyhow!("{EXECUTION_RPC_FLAG}: expected one URL without a server id");
                Err(Failure::new(error).hint("pass the client of the server with the latest block"))
            }
            Some(url) => resolve_endpoint(EXECUTION_RPC_FLAG, url, &self.rpc_header).map(Some),
            None => Ok(None),
        }
    }
}

/// The flags of the execution clients that `verify` compares the unsafe head with.
#[derive(Debug, clap::Args)]
pub(crate) struct ClientListOptions {
    /// Execution client to compare the stored unsafe head with. Pass ID=URL for the client of one
    /// server. It is an error if the client is neither at that block nor at its parent,
    /// because a new leader cannot start sequencing then. Repeatable
    #[arg(long, value_name = "URL")]
    execution_rpc: Vec<Secret>,

    /// HTTP header for every --execution-rpc, or for the op-conductor URLs. Pass 'Name: value', or
    /// @FILE with one header per line. Repeatable
    #[arg(long, value_name = "HEADER")]
    rpc_header: Vec<Secret>,
}

impl ClientListOptions {
    /// Returns whether at least one execution client was given.
    pub(crate) fn is_given(&self) -> bool {
        !self.execution_rpc.is_empty()
    }

    /// Returns the values of `--rpc-header`.
    pub(crate) fn headers(&self) -> &[Secret] {
        &self.rpc_header
    }

    /// Fetches the latest block of each client, paired with the id of its server if one was given.
    pub(crate) fn fetch_latest(&self) -> Result<Vec<(Option<String>, Head)>, Failure> {
        let mut blocks = Vec::new();
        for (server_id, url) in self.execution_rpc.iter().flat_map(split_clients) {
            let block = fetch_latest_block(&Secret::from(url.to_owned()), &self.rpc_header)?;
            blocks.push((server_id.map(str::to_owned), block));
        }
        Ok(blocks)
    }
}

/// Resolves the `[ID=]URL` values of `--execution-rpc`.
pub(crate) fn resolve_clients(
    values: &[Secret],
    headers: &[Secret],
) -> Result<Vec<ClientAddress>, Failure> {
    let mut clients = Vec::new();
    for (server_id, url) in values.iter().flat_map(split_clients) {
        let url = Secret::from(url.to_owned());
        clients.push(ClientAddress {
            server: server_id.map(str::to_owned),
            kind: ClientKind::ExecutionClient,
            is_requested: true,
            endpoint: Ok(resolve_endpoint(EXECUTION_RPC_FLAG, &url, headers)?),
        });
    }
    Ok(clients)
}

/// Splits a value into server ids and URLs. A URL can contain commas, so they separate clients only
/// if every part has the form `ID=URL`.
fn split_clients(value: &Secret) -> Vec<(Option<&str>, &str)> {
    let parts = value
        .expose()
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty());
    let clients: Vec<_> = parts.map(split_server_id).collect();
    let is_list = !clients.is_empty()
        && clients
            .iter()
            .all(|(id, url)| id.is_some() && (url.contains("://") || url.starts_with('@')));
    if is_list {
        return clients;
    }
    vec![split_server_id(value.expose())]
}

/// Splits `[ID=]URL` into the server id and the URL.
fn split_server_id(value: &str) -> (Option<&str>, &str) {
    match value.split_once('=') {
        // A URL or an `@FILE` can also contain `=`.
        Some((id, url)) if !id.contains([':', '/', '?']) && !id.starts_with('@') => (Some(id), url),
        _ => (None, value),
    }
}

/// Creates an endpoint from the URL that `flag` gave and from `headers`, each of which may be an
/// `@FILE`. Errors never repeat these values.
pub(crate) fn resolve_endpoint(
    flag: &'static str,
    url: &Secret,
    headers: &[Secret],
) -> Result<Endpoint, Failure> {
    if url.expose().trim().is_empty() {
        return Err(Failure::new(anyhow!("{flag}: the value is empty"))
            .hint("if it comes from a variable such as CLIENTS, set that in this shell"));
    }
    let url = secret::resolve_one(flag, url.expose())?;
    let mut header_lines = Vec::new();
    for header in headers {
        header_lines.extend(secret::resolve_all(HEADER_FLAG, header.expose())?);
    }

    Endpoint::new(&url, header_lines.iter().map(Cow::as_ref)).map_err(|error| match error {
        RpcError::Header { .. } => Failure::new(error).context(HEADER_FLAG),
        _ => Failure::new(error).context(flag),
    })
}

/// Fetches the identity of the latest block of the execution client at `url`.
fn fetch_latest_block(url: &Secret, headers: &[Secret]) -> Result<Head, Failure> {
    fetch_latest_head(&resolve_endpoint(EXECUTION_RPC_FLAG, url, headers)?)
}

/// Fetches the identity of an execution client's latest block, which is all that a comparison
/// needs.
fn fetch_latest_head(endpoint: &Endpoint) -> Result<Head, Failure> {
    fetch_head(endpoint, BlockId::Latest)
        .map_err(|error| Failure::new(error).context(EXECUTION_RPC_FLAG))
}

/// Returns the source for the value of `--unsafe-head`.
fn file_source(path: &Path) -> Result<Source, Failure> {
    if path.as_os_str() == STREAM_PATH {
        return Ok(Source::Stdin);
    }
    // Opening a named pipe would block until it has a writer. The shell's `<(command)` is accepted,
    // because it is a symbolic link to a pipe that already has one.
    if path
        .symlink_metadata()
        .is_ok_and(|metadata| metadata.file_type().is_fifo())
    {
        let error = anyhow!("--unsafe-head: {}: expected a regular file", path.display());
        return Err(Failure::new(error)
            .hint("to read from a pipe, pass --unsafe-head - and use standard input"));
    }
    Ok(Source::File(path.to_owned()))
}

fn hint_for_load_error(error: &Error) -> Option<&'static str> {
    match error {
        Error::Envelope(EnvelopeError::Hash { .. }) => Some(
            "check that the block is from the L2 chain, and not from L1. Otherwise, \
             the block was modified, or belongs to a hard fork that this release does not \
             support. After a hard fork, upgrade op-conductor-init, because this release would \
             leave out the new fields. To accept the block anyway, add --no-hash-check",
        ),
        Error::Rpc(error) if error.is_tls_failure() => Some(CERTIFICATE_HINT),
        Error::Envelope(EnvelopeError::NewerLayout { .. }) => Some(UPGRADE_HINT),
        Error::UnencodableTransaction { .. } => Some(
            "check that the block is from the L2 chain, and not from L1. If so, \
             use --execution-rpc URL, which fetches the raw transaction, or pass the block as an SSZ \
             envelope or as a response of engine_getPayload",
        ),
        Error::RawTransactionUnavailable { .. } | Error::RawTransactionHash { .. } => Some(
            "use an execution client that serves eth_getRawTransactionByHash, or pass the block to \
             --unsafe-head as an SSZ envelope or as a response of engine_getPayload",
        ),
        Error::Envelope(EnvelopeError::BeforeEcotone(_)) => {
            Some("run generate without an unsafe head, and follow the steps that it prints")
        }
        Error::Envelope(_)
        | Error::Json(JsonError::Unknown | JsonError::Syntax(_) | JsonError::Hex(_)) => Some(
            "pass an SSZ envelope, or the JSON response of engine_getPayloadV3, \
             engine_getPayloadV4 or eth_getBlockByNumber",
        ),
        _ => None,
    }
}
