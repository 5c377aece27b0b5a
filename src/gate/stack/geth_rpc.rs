//! JSON-RPC queries to an op-geth in a container.

use serde_json::{Value, json};

use super::GETH_P2P_PORT;
use crate::gate::Error;
use crate::gate::container::Container;
use crate::head::{self, BlockId, Endpoint, Source, UnsafeHead};

const GET_BLOCK_METHOD: &str = "eth_getBlockByNumber";
const NODE_INFO_METHOD: &str = "admin_nodeInfo";

/// Returns the block with this number, without transaction bodies. The value is null if there is no
/// such block.
pub(super) async fn fetch_block(geth: &Container, number: u64) -> Result<Value, Error> {
    geth.call(GET_BLOCK_METHOD, &json!([format!("{number:#x}"), false]))
        .await
}

/// Returns the hash of block 0.
pub(super) async fn fetch_genesis_hash(geth: &Container) -> Result<String, Error> {
    let block = fetch_block(geth, 0).await?;
    match block["hash"].as_str() {
        Some(hash) => Ok(hash.to_owned()),
        None => Err(Error::unexpected_response(
            &geth.host,
            GET_BLOCK_METHOD,
            "a block",
            &block,
        )),
    }
}

/// Returns the enode URL at which other execution clients on the network connect to this one.
pub(super) async fn fetch_enode_url(geth: &Container) -> Result<String, Error> {
    let info = geth.call(NODE_INFO_METHOD, &json!([])).await?;
    let Some((identity, _address)) = info["enode"].as_str().and_then(|url| url.split_once('@'))
    else {
        return Err(Error::unexpected_response(
            &geth.host,
            NODE_INFO_METHOD,
            "its own URL",
            &info,
        ));
    };
    Ok(format!("{identity}@{}:{GETH_P2P_PORT}", geth.host))
}

/// Returns the latest block, which is read in the same way as by `generate --execution-rpc`.
pub(super) async fn fetch_latest_block(geth: &Container) -> Result<UnsafeHead, Error> {
    let url = format!("http://{}", geth.published_address().await?);
    let endpoint = Endpoint::new(&url, []).map_err(|error| latest_block_error(geth, &error))?;
    let task = tokio::task::spawn_blocking(move || {
        head::load(&Source::Rpc(endpoint, BlockId::Latest), true)
    });
    let loaded = task
        .await
        .map_err(|error| latest_block_error(geth, &error))?;
    loaded.map_err(|error| latest_block_error(geth, &error))
}

fn latest_block_error(geth: &Container, cause: &dyn ToString) -> Error {
    Error::unexpected_response(&geth.host, GET_BLOCK_METHOD, "the newest block", cause)
}
