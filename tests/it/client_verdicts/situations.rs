//! The clients that every command is given.

use std::sync::atomic::{AtomicBool, Ordering};

use op_conductor_init::payload::Envelope;

use super::Verdict;
use crate::common::http_server::{Request, Response, serve, serve_tls};
use crate::recover::kept_blocks::{
    answer_for_block, main_branch, other_branch, start_client, start_dead_client,
};

/// The number of the block that is compared with the clients.
pub(super) const HEAD: u64 = 103;

pub(super) struct Situation {
    pub(super) name: &'static str,
    /// Starts the clients, and returns the value of `--execution-rpc`.
    pub(super) start_clients: fn() -> String,
    /// The verdict of every command for which no difference is listed.
    pub(super) verdict: Verdict,
    /// A text that the output must contain, unless the command passes.
    pub(super) evidence: &'static str,
}

pub(super) const SITUATIONS: &[Situation] = &[
    Situation {
        name: "all are at the head",
        start_clients: || all(&client_at(HEAD)),
        verdict: Verdict::Passes,
        evidence: "",
    },
    Situation {
        name: "one is at the parent",
        start_clients: || with_b(&client_at(HEAD - 1)),
        verdict: Verdict::Passes,
        evidence: "",
    },
    Situation {
        name: "one is behind",
        start_clients: || with_b(&client_at(100)),
        verdict: Verdict::Warns,
        evidence: "behind",
    },
    Situation {
        name: "all are behind",
        start_clients: || all(&client_at(100)),
        verdict: Verdict::Refuses,
        evidence: "behind",
    },
    Situation {
        name: "one is ahead",
        start_clients: || with_b(&client_at(HEAD + 1)),
        verdict: Verdict::Refuses,
        evidence: "104 (0x",
    },
    Situation {
        name: "one is on another branch",
        start_clients: || with_b(&start_client(other_branch(HEAD - 1))),
        verdict: Verdict::Refuses,
        evidence: "branch",
    },
    Situation {
        name: "one is on a short branch below the head",
        start_clients: || with_b(&start_client(other_branch(101))),
        verdict: Verdict::Refuses,
        evidence: "branch",
    },
    Situation {
        name: "one is down",
        start_clients: || with_b(&start_dead_client()),
        verdict: Verdict::Warns,
        evidence: "the execution client of b was not checked",
    },
    Situation {
        name: "all are down",
        start_clients: || all(&start_dead_client()),
        verdict: Verdict::Fails,
        evidence: "request to http://127.0.0.1",
    },
    Situation {
        name: "the bare URL is down",
        start_clients: start_dead_client,
        verdict: Verdict::Fails,
        evidence: "request to http://127.0.0.1",
    },
    Situation {
        name: "an id is misspelled",
        start_clients: || format!("a={0},B={0}", client_at(HEAD)),
        verdict: Verdict::Warns,
        evidence: "\"B\", which is not one of the server ids (a, b, c)",
    },
    Situation {
        name: "one dies after its first answer",
        start_clients: || with_b(&start_changing_client(|_| Response::Disconnect)),
        verdict: Verdict::Warns,
        evidence: "the execution client of b stopped answering",
    },
    Situation {
        name: "the head of one is replaced meanwhile",
        start_clients: || {
            with_b(&start_changing_client(|request| {
                answer(&other_branch(HEAD), request)
            }))
        },
        verdict: Verdict::Refuses,
        evidence: "still producing blocks",
    },
    Situation {
        name: "one has an untrusted certificate",
        start_clients: || with_b(&serve_tls(|request| answer(&main_branch(HEAD), request))),
        verdict: Verdict::Warns,
        evidence: "SSL_CERT_FILE",
    },
    Situation {
        name: "a rate limit rejects the first request",
        start_clients: start_rate_limited_client,
        verdict: Verdict::Passes,
        evidence: "",
    },
    Situation {
        name: "the password is percent-encoded",
        start_clients: start_client_with_password,
        verdict: Verdict::Passes,
        evidence: "",
    },
];

fn client_at(number: u64) -> String {
    start_client(main_branch(number))
}

fn all(url: &str) -> String {
    format!("a={url},b={url},c={url}")
}

/// Returns a list in which a and c are at the head, and b has the client at `url`.
fn with_b(url: &str) -> String {
    format!("a={0},b={url},c={0}", client_at(HEAD))
}

fn answer(blocks: &[Envelope], request: &Request) -> Response {
    Response::json_rpc(request, |_, _| {
        Ok(answer_for_block(blocks, &request.json()))
    })
}

/// Starts a client that is at the head for its first request, and leaves all others to `later`.
fn start_changing_client(later: fn(&Request) -> Response) -> String {
    start_with_first_response(|request| answer(&main_branch(HEAD), request), later)
}

fn start_rate_limited_client() -> String {
    start_with_first_response(
        |_| Response::new("429 Too Many Requests", ""),
        |request| answer(&main_branch(HEAD), request),
    )
}

fn start_with_first_response(
    first: fn(&Request) -> Response,
    later: fn(&Request) -> Response,
) -> String {
    let has_responded = AtomicBool::new(false);
    let address = serve(move |request| {
        if has_responded.swap(true, Ordering::SeqCst) {
            later(request)
        } else {
            first(request)
        }
    });
    format!("http://{address}")
}

fn start_client_with_password() -> String {
    // The credentials are `user:p/ss` in base64.
    let address = serve(|request| match request.header("authorization") {
        Some("Basic dXNlcjpwL3Nz") => answer(&main_branch(HEAD), request),
        _ => Response::new("401 Unauthorized", ""),
    });
    format!("http://user:p%2Fss@{address}")
}
