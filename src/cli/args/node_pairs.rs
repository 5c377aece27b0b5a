//! Reads `--nodes` as `ID=HOST:PORT` pairs. Its other form is a list of addresses in the order of
//! `--server-ids`.

use anyhow::anyhow;

use super::values::parse_pair;
use crate::cli::failure::Failure;
use crate::text::split_list;

/// The ids and the addresses of the pairs, in the same order. They are not validated.
#[derive(Debug, Default)]
pub(crate) struct NodePairs {
    pub ids: Vec<String>,
    pub addresses: Vec<String>,
}

impl NodePairs {
    /// Parses the values of `--nodes` and `--server-ids`. Returns `None` if they are two parallel
    /// lists.
    ///
    /// # Errors
    /// Fails if an address has no id, or if `server_ids` contradicts the pairs.
    pub(crate) fn parse(
        nodes: &str,
        server_ids: Option<&str>,
    ) -> Result<Option<NodePairs>, Failure> {
        let items = split_list(nodes);
        if server_ids.is_some() && !items.iter().any(|item| starts_with_id(item)) {
            return Ok(None);
        }

        let mut pairs = NodePairs::default();
        for (position, item) in (1..).zip(items) {
            match parse_pair(item, "ID=HOST:PORT") {
                Ok((id, address)) if starts_with_id(item) => {
                    pairs.ids.push(id);
                    pairs.addresses.push(address);
                }
                _ => return Err(invalid_pair_failure(position, item)),
            }
        }

        if server_ids.is_some_and(|ids| split_list(ids) != pairs.ids) {
            let error =
                anyhow!("--server-ids: the ids or their order differ from those in --nodes");
            return Err(Failure::new(error).hint(
                "remove --server-ids, or the variable or config key that sets it, because --nodes \
                 already contains the ids",
            ));
        }
        Ok(Some(pairs))
    }
}

/// Returns whether `item` starts with `ID=`. A URL that was passed by mistake can contain `=` too,
/// and must stay in one piece so that its secrets are redacted from the error.
fn starts_with_id(item: &str) -> bool {
    item.split_once('=')
        .is_some_and(|(id, _)| !id.contains("://"))
}

fn invalid_pair_failure(position: usize, item: &str) -> Failure {
    let error = anyhow!("--nodes: item {position} {item:?} does not have the form ID=HOST:PORT");
    Failure::new(error).hint(
        "write every server as a pair, such as sequencer-1=seq-1.example:50050. Alternatively, \
         list only addresses, and pass their ids in --server-ids",
    )
}
