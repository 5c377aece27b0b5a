//! The options that say where the unsafe head comes from.

use std::borrow::Cow;
use std::os::unix::fs::FileTypeExt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::anyhow;

use super::secret::{
    Secret, {self},
};
use crate::cli::failure::Failure;
use crate::cli::render::output::notice;
use crate::head::{BlockId, Endpoint, Error, JsonError, RpcError, Source, UnsafeHead, load};
use crate::payload::{EnvelopeError, Head, RightHash};

const CLIENT: &str = "--execution-rpc";
/// A chain whose newest block is older than this stands still.
const STILL_SECONDS: i64 = 60;
/// Time between two blocks of most chains, and the longest of any.
const USUAL_BLOCK_SECONDS: u64 = 2;
const LONGEST_BLOCK_SECONDS: u64 = 12;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Unsafe head")]
pub(crate) struct HeadOptions {
    /// File to read the unsafe head from, or - for standard input. It must contain an SSZ envelope, or the JSON
    /// response of engine_getPayloadV3, engine_getPayloadV4 or eth_getBlockByNumber (with full transactions)
    #[arg(long, value_name = "FILE", conflicts_with = "execution_rpc")]
    unsafe_head: Option<PathBuf>,

    /// Execution client to read the unsafe head from. Sequencing must be stopped, so a recent block is requested twice
    /// to check that no new block follows it. Requests time out after 10 s. Credentials in the URL are sent as basic
    /// authentication, and @FILE reads the URL from a file. http_proxy, https_proxy, all_proxy and no_proxy apply,
    /// except to loopback addresses
    #[arg(long, value_name = "URL")]
    execution_rpc: Option<Secret>,

    /// Block to request from --execution-rpc: latest, a block number or a block hash [default: latest]
    #[arg(long, value_name = "BLOCK", conflicts_with = "unsafe_head")]
    block: Option<BlockId>,

    /// HTTP header for --execution-rpc. Pass 'Name: value', or @FILE with one header per line. Repeatable
    #[arg(long, value_name = "HEADER", conflicts_with = "unsafe_head")]
    rpc_header: Vec<Secret>,

    /// Accept the unsafe head even if its content does not match its block hash
    // No variable: one that is left in an environment would turn the check off for good.
    #[arg(long)]
    no_hash_check: bool,
}

/// The options of an execution client that a stored head is compared with.
#[derive(Debug, clap::Args)]
pub(crate) struct ClientOptions {
    /// Execution client to compare the restored unsafe head with. The restore is refused unless the client is at that
    /// block or at its parent
    #[arg(long, value_name = "URL")]
    execution_rpc: Option<Secret>,

    /// HTTP header for --execution-rpc. Pass 'Name: value', or @FILE with one header per line. Repeatable
    #[arg(long, value_name = "HEADER", requires = "execution_rpc")]
    rpc_header: Vec<Secret>,
}

impl ClientOptions {
    /// The latest block of the client, when there is one to ask.
    pub(crate) fn latest(&self) -> Result<Option<Head>, Failure> {
        self.execution_rpc
            .as_ref()
            .map(|url| latest(url, &self.rpc_header))
            .transpose()
    }
}

/// The options of several execution clients, one for each server.
#[derive(Debug, clap::Args)]
pub(crate) struct ClientsOptions {
    /// Execution client to compare the stored unsafe head with. Pass ID=URL for the client of one server. It is an
    /// error if the client is neither at that block nor at its parent, because a new leader cannot start sequencing
    /// then. Repeatable
    #[arg(long, value_name = "URL")]
    execution_rpc: Vec<Secret>,

    /// HTTP header for every --execution-rpc. Pass 'Name: value', or @FILE with one header per line. Repeatable
    #[arg(long, value_name = "HEADER", requires = "execution_rpc")]
    rpc_header: Vec<Secret>,
}

impl ClientsOptions {
    pub(crate) fn is_given(&self) -> bool {
        !self.execution_rpc.is_empty()
    }

    /// The latest block of each client, with the id of its server when that was given.
    pub(crate) fn latest(&self) -> Result<Vec<(Option<String>, Head)>, Failure> {
        let ask = |given: &Secret| {
            // A URL can have an equals sign too, after its scheme.
            let named = given
                .expose()
                .split_once('=')
                .filter(|(id, _)| !id.contains(':'));
            let (id, url) = named.map_or((None, given.expose()), |(id, url)| {
                (Some(id.to_owned()), url)
            });
            Ok((id, latest(&Secret::from(url.to_owned()), &self.rpc_header)?))
        };
        self.execution_rpc.iter().map(ask).collect()
    }
}

/// The latest block of a client. It is only compared, so a block of a fork that isn't known here is fine.
fn latest(url: &Secret, headers: &[Secret]) -> Result<Head, Failure> {
    let source = Source::Rpc(endpoint_of(CLIENT, url, headers)?, BlockId::Latest);
    Ok(load(&source, false)
        .map_err(|error| Failure::unable(error).at(CLIENT))?
        .head)
}

/// The server at the URL that this flag gave, and headers; no message repeats them.
pub(crate) fn endpoint_of(
    flag: &'static str,
    url: &Secret,
    headers: &[Secret],
) -> Result<Endpoint, Failure> {
    let url = secret::line(flag, url.expose())?;
    let headers: Result<Vec<_>, _> = headers
        .iter()
        .map(|header| secret::lines("--rpc-header", header.expose()))
        .collect();
    Endpoint::new(&url, headers?.iter().flatten().map(Cow::as_ref)).map_err(|error| {
        let flag = if matches!(error, RpcError::Header { .. }) {
            "--rpc-header"
        } else {
            flag
        };
        let hint = matches!(error, RpcError::EncodedPassword).then_some(
            "pass the credentials as --rpc-header 'Authorization: Basic <base64 of name:password>'",
        );
        Failure::unable(error).at(flag).with_hint(hint)
    })
}

impl HeadOptions {
    /// Whether a head is asked for.
    #[cfg(feature = "gate")]
    pub(crate) fn is_given(&self) -> bool {
        self.unsafe_head.is_some() || self.execution_rpc.is_some()
    }

    /// The block, when one was asked for.
    pub(crate) fn load(&self) -> Result<Option<UnsafeHead>, Failure> {
        let source = match (&self.unsafe_head, self.endpoint()?) {
            (Some(path), _) if path.as_os_str() == "-" => Source::Stdin,
            // What a shell opens for <(command) is a link to a pipe that has its writer; a named pipe would be waited for.
            (Some(path), _)
                if path
                    .symlink_metadata()
                    .is_ok_and(|it| it.file_type().is_fifo()) =>
            {
                let error = anyhow!("--unsafe-head: {}: expected a regular file", path.display());
                return Err(Failure::unable(error)
                    .hint("to read from a pipe, pass --unsafe-head - and use standard input"));
            }
            (Some(path), _) => Source::File(path.clone()),
            (None, Some(endpoint)) => Source::Rpc(endpoint, self.block.unwrap_or(BlockId::Latest)),
            (None, None) => return Ok(None),
        };
        self.load_from(&source).map(Some)
    }

    /// The latest block of the execution client, when there is one to ask.
    pub(crate) fn latest(&self) -> Result<Option<UnsafeHead>, Failure> {
        self.endpoint()?
            .map(|endpoint| self.load_from(&Source::Rpc(endpoint, BlockId::Latest)))
            .transpose()
    }

    /// Whether the head is the latest block of the execution client.
    pub(crate) fn takes_latest(&self) -> bool {
        self.unsafe_head.is_none()
            && self.execution_rpc.is_some()
            && matches!(self.block, None | Some(BlockId::Latest))
    }

    /// Refuses a head that has a successor a moment later: op-conductor never sequences on it.
    pub(crate) fn check_still(&self, head: &UnsafeHead) -> Result<(), Failure> {
        let age = jiff::Timestamp::now()
            .as_second()
            .saturating_sub_unsigned(head.head.timestamp);
        let Some(endpoint) = self
            .endpoint()?
            .filter(|_| self.takes_latest() && age < STILL_SECONDS)
        else {
            return Ok(());
        };
        let parent = load(
            &Source::Rpc(endpoint.clone(), BlockId::Hash(head.head.parent_hash)),
            false,
        )
        .ok();
        let seconds =
            parent.map(|parent| head.head.timestamp.saturating_sub(parent.head.timestamp));
        // After a longer time the chain had stood still, and the first block has no parent.
        let block_seconds = seconds
            .filter(|seconds| (1..=LONGEST_BLOCK_SECONDS).contains(seconds))
            .unwrap_or(USUAL_BLOCK_SECONDS);
        // A block and a half.
        std::thread::sleep(Duration::from_millis(block_seconds * 1_500));
        let newest = self
            .load_from(&Source::Rpc(endpoint, BlockId::Latest))?
            .head;
        if newest.hash == head.head.hash {
            return Ok(());
        }
        let (newest, number) = (newest.number, head.head.number);
        let error = anyhow!(
            "{CLIENT}: the chain is still producing blocks (block {newest} followed block {number}), and op-conductor cannot start sequencing from an outdated unsafe head"
        );
        let hint = "to keep the chain running, omit --execution-rpc and use `handover` (docs/guides/migrate-to-ha.md). Otherwise stop the sequencer first with admin_stopSequencer, which halts the chain";
        Err(Failure::refused(error).hint(hint))
    }

    /// Where the block comes from, in words that hold no secret.
    pub(crate) fn place(&self) -> String {
        self.unsafe_head.as_ref().map_or_else(
            || CLIENT.to_owned(),
            |path| format!("--unsafe-head {}", path.display()),
        )
    }

    fn endpoint(&self) -> Result<Option<Endpoint>, Failure> {
        let flag = match (&self.execution_rpc, &self.block, self.rpc_header.as_slice()) {
            (Some(url), _, headers) => return endpoint_of(CLIENT, url, headers).map(Some),
            (None, None, []) => return Ok(None),
            (None, Some(_), _) => "--block",
            (None, None, _) => "--rpc-header",
        };
        Err(Failure::unable(anyhow!("{flag} requires {CLIENT}")))
    }

    fn load_from(&self, source: &Source) -> Result<UnsafeHead, Failure> {
        let head = load(source, !self.no_hash_check).map_err(|error| {
            let hint = hint(&error);
            Failure::unable(error).at(self.place()).with_hint(hint)
        })?;
        if head.hash == Some(RightHash::OnlyAsIsthmus) {
            notice(
                "warning: op-conductor cannot store this Isthmus block completely, because the chain has never had a \
                 withdrawal. Make sure that every execution client is at this block. If a client is at the parent \
                 block, op-node rejects the block that op-conductor posts",
            );
        }
        Ok(head)
    }
}

fn hint(error: &Error) -> Option<&'static str> {
    match error {
        Error::Envelope(EnvelopeError::Hash { .. }) => Some(
            "the block was modified, or belongs to a hard fork that this release does not support. To accept the block anyway, add --no-hash-check",
        ),
        Error::Envelope(EnvelopeError::BeforeEcotone(_)) => {
            Some("run generate without an unsafe head, and follow the steps that it prints")
        }
        Error::Envelope(_)
        | Error::Json(JsonError::Unknown | JsonError::Syntax(_) | JsonError::Hex(_)) => Some(
            "pass an SSZ envelope, or the JSON response of engine_getPayloadV3, engine_getPayloadV4 or eth_getBlockByNumber",
        ),
        _ => None,
    }
}
