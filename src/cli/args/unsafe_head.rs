//! The flags that read the unsafe head from a file or from execution clients.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::builder::Resettable;
use clap::{Arg, ArgAction};

use super::clients::{EXECUTION_RPC_FLAG, HEADER_FLAG, resolve_clients, resolve_endpoint};
use super::secret::Secret;
use super::standard_streams::STREAM_PATH;
use crate::cli::failure::Failure;
use crate::cli::render::output::notice;
use crate::clients::{ClientAddress, split_client_list};
use crate::cluster::ClusterSpec;
use crate::generate::{self, FetchedHead, HeadError};
use crate::head::{BlockId, Endpoint, Error, JsonError, Source, UnsafeHead, load};
use crate::payload::{EnvelopeError, HashMatch, Head, UPGRADE_HINT};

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
    /// File to read the unsafe head from (- for standard input)
    ///
    /// The file must contain an SSZ envelope, or the JSON response of engine_getPayloadV3,
    /// engine_getPayloadV4 or eth_getBlockByNumber (with full transactions).
    #[arg(long, value_name = "FILE", conflicts_with = "execution_rpc")]
    unsafe_head: Option<PathBuf>,

    #[arg(
        long,
        value_name = "URL",
        action = ArgAction::Set,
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

/// Adapts a flag of [`HeadOptions`] to a command that compares its head with the clients of all
/// servers, also if the head comes from a file.
pub(crate) fn accept_client_list(arg: Arg) -> Arg {
    match arg.get_id().as_str() {
        "execution_rpc" => arg.action(ArgAction::Append),
        "unsafe_head" | "rpc_header" => arg.conflicts_with(Resettable::Reset),
        _ => arg,
    }
}

impl HeadOptions {
    /// Returns whether a source for the unsafe head was given.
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
        options.execution_rpc.retain(is_bare_url);
        if options.execution_rpc.is_empty() {
            options.rpc_header.clear();
        }
        Ok(options)
    }

    /// Fails if several URLs have no server id, because each of them would dictate the head.
    fn check_single_bare_url(&self) -> Result<(), Failure> {
        let values = self.execution_rpc.iter();
        let bare_urls = values.filter(|value| is_bare_url(value));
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
        match self.endpoint()? {
            Some(endpoint) if self.unsafe_head.is_none() => {
                let block = self.block.unwrap_or(BlockId::Latest);
                self.load_from(&Source::Rpc(endpoint, block)).map(Some)
            }
            _ => self.load_file(),
        }
    }

    fn load_from(&self, source: &Source) -> Result<UnsafeHead, Failure> {
        let head = load(source, !self.no_hash_check).map_err(|error| self.load_failure(error))?;
        warn_if_incomplete(&head);
        Ok(head)
    }

    /// Loads the block in the file of `--unsafe-head`, if that flag was given.
    pub(crate) fn load_file(&self) -> Result<Option<UnsafeHead>, Failure> {
        let Some(path) = &self.unsafe_head else {
            return Ok(None);
        };
        self.load_from(&file_source(path)?).map(Some)
    }

    /// Fetches the selected block for the new cluster `spec`, and compares it with the clients of
    /// `options`.
    pub(crate) fn fetch_for_new_cluster(
        &self,
        spec: &ClusterSpec,
        mut options: generate::HeadOptions<'_>,
    ) -> Result<FetchedHead, Failure> {
        self.check_single_bare_url()?;
        options.block = self.block.unwrap_or(BlockId::Latest);
        options.check_hash = !self.no_hash_check;
        let fetched = generate::fetch_unsafe_head(spec, &options).map_err(|error| match error {
            HeadError::Load(error) => self.load_failure(error),
            error => error.into(),
        })?;
        warn_if_incomplete(&fetched.unsafe_head);
        Ok(fetched)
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

    /// Returns the execution client, if one was given.
    fn endpoint(&self) -> Result<Option<Endpoint>, Failure> {
        self.refuse_unused_flags()?;
        let url = self.execution_rpc.first();
        url.map(|url| resolve_endpoint(EXECUTION_RPC_FLAG, url, &self.rpc_header))
            .transpose()
    }

    /// Fails if a flag requires an execution client, and none was given.
    pub(crate) fn refuse_unused_flags(&self) -> Result<(), Failure> {
        if !self.execution_rpc.is_empty() {
            return Ok(());
        }
        let dependent_flag = if self.block.is_some() {
            "--block"
        } else if !self.rpc_header.is_empty() {
            HEADER_FLAG
        } else {
            return Ok(());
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

fn is_bare_url(value: &Secret) -> bool {
    matches!(split_client_list(value.expose())[..], [(None, _)])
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
        Error::Rpc(error) => error.hint(),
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
