//! The HTTP server of one mock op-node or op-conductor. It applies the rate limit and the injected
//! faults.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::{Value, json};

use super::mock_state::{Fault, NetworkState, Role, TICK};

/// The server's reaction to a request.
enum Reply {
    Http {
        status: &'static str,
        body: String,
    },
    /// Closes the connection without a response.
    Disconnect,
    /// Keeps the connection open until the client gives up.
    Hang,
}

impl Reply {
    /// Returns the JSON-RPC response for a result or an error message.
    fn from_result(status: &'static str, result: Result<Value, String>) -> Reply {
        let body = match result {
            Ok(result) => json!({"jsonrpc": "2.0", "id": 1, "result": result}),
            Err(message) => {
                json!({"jsonrpc": "2.0", "id": 1, "error": {"code": -32000, "message": message}})
            }
        };
        Reply::Http {
            status,
            body: body.to_string(),
        }
    }
}

/// Starts the server for `role` on `host`, and returns its URL.
pub(super) fn start_server(role: Role, host: &str, state: &Arc<Mutex<NetworkState>>) -> String {
    let listener = TcpListener::bind((host, 0)).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let state = Arc::clone(state);
    thread::spawn(move || accept_connections(listener, role, &state));
    url
}

/// Serves each connection on its own thread. While the server is crashed, its port is closed.
fn accept_connections(mut listener: TcpListener, role: Role, state: &Arc<Mutex<NetworkState>>) {
    let address = listener.local_addr().unwrap();
    while !state.lock().unwrap().is_shut_down {
        let Ok((stream, _)) = listener.accept() else {
            continue;
        };

        let mut locked_state = state.lock().unwrap();
        if locked_state.has_crashed(role) {
            locked_state.is_port_closed = true;
            drop(stream);
            drop(listener);
            drop(locked_state);
            while state.lock().unwrap().has_crashed(role) {
                thread::sleep(TICK);
            }

            let mut locked_state = state.lock().unwrap();
            listener = TcpListener::bind(address).unwrap();
            locked_state.is_port_closed = false;
            continue;
        }

        // I/O errors are expected, because a client may give up at any time.
        let state = Arc::clone(state);
        thread::spawn(move || serve_connection(stream, role, &state).ok());
    }
}

/// Reads one request from the connection and replies to it.
fn serve_connection(
    mut stream: TcpStream,
    role: Role,
    state: &Mutex<NetworkState>,
) -> io::Result<()> {
    let Some(request) = read_request(&mut stream)? else {
        return Ok(());
    };
    let reply = handle_request(&mut state.lock().unwrap(), role, &request);
    match reply {
        Reply::Http { status, body } => write!(
            stream,
            "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
            body.len()
        ),
        Reply::Disconnect => Ok(()),
        Reply::Hang => stream.read(&mut [0; 4096]).map(drop),
    }
}

/// Returns the JSON body of an HTTP request, or `None` if the connection is closed before the body
/// is complete.
fn read_request(stream: &mut TcpStream) -> io::Result<Option<Value>> {
    let mut received = Vec::new();
    let mut buffer = [0; 4096];
    loop {
        let len = stream.read(&mut buffer)?;
        if len == 0 {
            return Ok(None);
        }
        received.extend_from_slice(&buffer[..len]);

        if let Some(header_len) = received.windows(4).position(|bytes| bytes == b"\r\n\r\n")
            && let Ok(body) = serde_json::from_slice(&received[header_len + 4..])
        {
            return Ok(Some(body));
        }
    }
}

/// Records a JSON-RPC request, executes it unless a fault prevents that, and decides the reply.
fn handle_request(state: &mut NetworkState, role: Role, request: &Value) -> Reply {
    if let Some(tokens) = &mut state.rate_limit_tokens {
        if tokens[role as usize] == 0 {
            state.was_rate_limited = true;
            return Reply::Http {
                status: "429 Too Many Requests",
                body: String::new(),
            };
        }
        tokens[role as usize] -= 1;
    }

    let method = request["method"].as_str().unwrap_or_default();
    let params = &request["params"];
    let injected = state.record_call(role, method, params);
    if let Some(&(status, message)) = state.rejections.get(&(role, method.to_owned())) {
        return Reply::from_result(status, Err(message.to_owned()));
    }

    // Each later cause of a failure overrides the earlier ones.
    let mut fault = None;
    let mut takes_effect = true;
    if method == "admin_stopSequencer"
        && state.stuck_node == Some(role)
        && state.is_sequencing(role)
    {
        // op-node waits for its next block before it stops, unless its op-conductor is not the
        // leader.
        fault = Some(Fault::Hang);
        takes_effect = false;
    }
    if let Some(injected) = &injected {
        fault = Some(injected.fault);
        takes_effect &= injected.takes_effect;
    }
    if let Some((unresponsive_role, permanent_fault)) = state.unresponsive
        && unresponsive_role == role
    {
        fault = Some(permanent_fault);
        takes_effect = false;
    }

    if let Some(injected) = injected
        && (injected.is_permanent || injected.fault == Fault::Crash)
    {
        state.unresponsive = Some((role, injected.fault));
    }
    let result = if takes_effect {
        state.execute(role, method, params)
    } else {
        Err("no".to_owned())
    };
    if state.has_crashed(role) && matches!(role, Role::Single | Role::Leader) {
        state.active[role as usize] = false;
    }

    match fault {
        None => Reply::from_result("200 OK", result),
        Some(Fault::Refused) => Reply::from_result("200 OK", result.and(Err("no".to_owned()))),
        Some(Fault::Gateway) => Reply::Http {
            status: "502 Bad Gateway",
            body: "no upstream".to_owned(),
        },
        Some(Fault::GatewayError(status)) => {
            Reply::from_result(status, Err("no backends available".to_owned()))
        }
        Some(Fault::Disconnect | Fault::Crash) => Reply::Disconnect,
        Some(Fault::Hang) => Reply::Hang,
    }
}
