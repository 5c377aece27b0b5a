//! Fetches the consensus encoding of a transaction that cannot be derived from its JSON, as on
//! forks of the OP Stack that add transaction types or fields.

use super::Error;
use super::transaction_json::UnencodedTransaction;
use crate::payload::{Hash, keccak256};
use crate::rpc::ExecutionClient;

/// Returns the bytes of a transaction of the block `block_hash`, which must match the transaction's
/// hash.
pub(super) fn fetch_raw_transaction(
    client: &ExecutionClient<'_>,
    block_hash: Hash,
    transaction: &UnencodedTransaction,
) -> Result<Vec<u8>, Error> {
    let UnencodedTransaction { index, hash, .. } = *transaction;
    // The lookup by hash needs the client's transaction index, which may be incomplete. The lookup
    // by position does not, but fewer gateways allow it.
    let bytes = client
        .raw_transaction_by_hash(hash)
        .or_else(|error| {
            client
                .raw_transaction_by_position(block_hash, index)
                .or(Err(error))
        })
        .map_err(|error| Error::RawTransactionUnavailable {
            index,
            error: Box::new(error),
        })?;

    let computed = Hash(keccak256(&bytes));
    if computed != hash {
        return Err(Error::RawTransactionHash {
            index,
            claimed: hash,
            computed,
        });
    }
    Ok(bytes)
}
