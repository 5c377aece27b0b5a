//! An execution client on loopback that serves one branch, and stops when it is dropped.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};

use super::chain::{Block, BlockTree};

pub(super) struct Client {
    address: SocketAddr,
    /// The blocks, highest first. The thread ends when they are gone.
    blocks: Arc<Vec<Value>>,
}

impl Client {
    /// Starts a client whose latest block is `head`. Without a head, the client is down and closes
    /// every connection.
    pub(super) fn start(tree: &BlockTree, head: Option<Block>) -> Client {
        let branch = head.into_iter().flat_map(|head| tree.branch(head));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = Client {
            address: listener.local_addr().unwrap(),
            blocks: Arc::new(branch.map(|block| tree.to_json(block)).collect()),
        };
        let blocks = Arc::downgrade(&client.blocks);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                match blocks.upgrade() {
                    Some(blocks) if blocks.is_empty() => {}
                    Some(blocks) => _ = respond(&stream, &blocks),
                    None => return,
                }
            }
        });
        client
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address)
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.blocks = Arc::default();
        // The connection wakes the thread.
        _ = TcpStream::connect(self.address);
    }
}

/// Responds to one call of `eth_getBlockByNumber` or `eth_getBlockByHash`.
fn respond(mut stream: &TcpStream, blocks: &[Value]) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    while reader.read_line(&mut String::new())? > "\r\n".len() {}
    let call = Value::deserialize(&mut serde_json::Deserializer::from_reader(reader))?;

    let wanted = &call["params"][0];
    let block = blocks
        .iter()
        .find(|block| wanted == "latest" || [&block["number"], &block["hash"]].contains(&wanted));
    let body = json!({"jsonrpc": "2.0", "id": call["id"], "result": block}).to_string();
    let response = format!(
        "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(response.as_bytes())
}
