//! The table of the execution clients and op-nodes that were compared with a planned unsafe head.

use super::text::{narrow_table, or_dash};
use crate::clients::{ClientFit, ObservedClient};

pub(crate) fn clients_table(clients: &[(ObservedClient, ClientFit)]) -> String {
    let header = ["SERVER", "CLIENT", "LATEST BLOCK", "STATUS"];
    narrow_table(&header, clients.iter().map(client_row))
}

pub(crate) fn describe_fit(fit: ClientFit) -> &'static str {
    match fit {
        ClientFit::Ready => "ready",
        ClientFit::Behind => "behind",
        ClientFit::Ahead => "ahead of the plan",
        ClientFit::Advancing => "advancing",
        ClientFit::OtherBranch => "on another branch",
        ClientFit::NotChecked => "not checked",
    }
}

fn client_row((client, fit): &(ObservedClient, ClientFit)) -> Vec<String> {
    vec![
        or_dash(client.server.as_ref()),
        client.kind.to_string(),
        or_dash(client.latest.as_ref().ok().map(|block| block.number)),
        describe_fit(*fit).to_owned(),
    ]
}
