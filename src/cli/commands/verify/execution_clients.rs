//! Reads the latest blocks of the execution clients, for comparison with the unsafe head.

use crate::cli::args::unsafe_head::ClientListOptions;
use crate::cli::failure::Failure;
use crate::cli::render::text::name_list;
use crate::verify::{ClientHead, Report, has_client_passed};

/// Queries the latest block of each execution client.
pub(super) fn query_clients(options: &ClientListOptions) -> Result<Vec<ClientHead>, Failure> {
    let blocks = options.fetch_latest()?;
    Ok(blocks
        .into_iter()
        .map(|(server, latest)| ClientHead { server, latest })
        .collect())
}

/// Returns the block that each client had at the moment when the state was read.
///
/// `before` holds the blocks from just before that moment. On a running chain they are outdated,
/// so if any of them does not fit the unsafe head, the clients are queried again. A client that
/// has passed the unsafe head between the two queries counts as being at that head.
pub(super) fn clients_at_read_time(
    options: &ClientListOptions,
    before: Vec<ClientHead>,
    report: &Report,
) -> Result<Vec<ClientHead>, Failure> {
    let Some(head) = report.forecast.sequencing.head() else {
        return Ok(before);
    };
    if before
        .iter()
        .all(|client| head.sequences_on(&client.latest))
    {
        return Ok(before);
    }

    let mut clients = query_clients(options)?;
    for (client, earlier) in clients.iter_mut().zip(&before) {
        if has_client_passed(&report.nodes, &head, &earlier.latest, &client.latest) {
            client.latest = head;
        }
    }
    Ok(clients)
}

/// Refuses a client that is given for a server that is not a member, which is probably a typo.
pub(super) fn refuse_unknown_servers(
    clients: &[ClientHead],
    report: &Report,
) -> Result<(), Failure> {
    let members = report.configuration();
    if members.servers.is_empty() {
        return Ok(());
    }
    let unknown = clients
        .iter()
        .filter_map(|client| client.server.as_ref())
        .find(|id| members.server(id).is_none());
    let Some(unknown) = unknown else {
        return Ok(());
    };

    let ids: Vec<&str> = members
        .servers
        .iter()
        .map(|server| server.id.as_str())
        .collect();
    let error = anyhow::anyhow!("--execution-rpc: {unknown} is not a member of the cluster");
    Err(Failure::new(error).hint(format!("use one of these server ids: {}", name_list(&ids))))
}
