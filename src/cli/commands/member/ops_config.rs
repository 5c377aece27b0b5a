//! Renders a draft of the config.toml of op-conductor-ops.
//!
//! If a URL could contain a secret, or might not reach the member from other hosts, the draft has a
//! comment to fill in instead. The URL of a remote op-node is always left as a comment, because no
//! RPC response shows which op-conductor an op-node belongs to.

use crate::raft::Suffrage;
use crate::status::observe::ConfirmedUrls;

/// Renders one network with its `servers`. A URL that is not confirmed becomes a comment.
pub(super) fn render(network: &str, servers: &[ConfirmedUrls]) -> String {
    let ids: Vec<String> = servers.iter().map(|urls| quote(&urls.member.id)).collect();
    let mut text = format!(
        "[networks.{}]\nsequencers = [{}]\n",
        quote_key(network),
        ids.join(", ")
    );
    for urls in servers {
        let member = &urls.member;
        text += &format!("\n[sequencers.{}]\n", quote_key(&member.id));
        text += &format!("raft_addr = {}\n", quote(&member.address));
        if urls.is_unmanaged {
            text += "managed = false\n";
        } else {
            text += &url_line("conductor_rpc_url", urls.conductor.as_deref());
            text += &url_line("node_rpc_url", urls.op_node.as_deref());
        }
        text += &format!("voting = {}\n", member.suffrage == Suffrage::Voter);
    }
    text
}

fn url_line(key: &str, url: Option<&str>) -> String {
    match url {
        Some(url) => format!("{key} = {}\n", quote(url)),
        None => format!("# {key} = \"\"\n"),
    }
}

/// Returns `name` as a TOML key, which is quoted only if it must be.
fn quote_key(name: &str) -> String {
    let is_bare = name
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_bare && !name.is_empty() {
        name.to_owned()
    } else {
        quote(name)
    }
}

/// Returns `text` as a TOML string. It has no character that printing would escape in another way,
/// such as the `#` of a GitHub workflow command.
fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        if matches!(character, ' '..='~') && !matches!(character, '"' | '\\' | '#') {
            quoted.push(character);
        } else {
            quoted += &format!("\\U{:08X}", u32::from(character));
        }
    }
    quoted + "\""
}
