//! The HTTP server of all tests. It serves one request on each connection.
//!
//! The unit tests include this file too, so it uses no other test helper.
#![allow(dead_code, reason = "each test binary uses only some of the helpers")]

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimePrinter;
use rustix::process::{Resource, getrlimit, setrlimit};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

/// An HTTP request.
#[derive(Debug)]
pub(crate) struct Request {
    /// The request line and the header lines, including the empty line after them.
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Request {
    /// Reads one request from `stream`, which may be a TLS connection.
    pub(crate) fn read(stream: impl Read) -> io::Result<Request> {
        let mut reader = BufReader::new(stream);
        Request::read_head(&mut reader)?.read_body(reader)
    }

    fn read_head(reader: &mut impl BufRead) -> io::Result<Request> {
        let mut request = Request {
            head: String::new(),
            body: String::new(),
        };
        while !request.head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut request.head)? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(request)
    }

    fn read_body(mut self, mut reader: impl Read) -> io::Result<Request> {
        let mut body = vec![0; self.body_len()?];
        reader.read_exact(&mut body)?;
        self.body = String::from_utf8(body).map_err(io::Error::other)?;
        Ok(self)
    }

    fn body_len(&self) -> io::Result<usize> {
        let len = self.header("content-length").unwrap_or("0");
        len.parse().map_err(io::Error::other)
    }

    /// Returns the value of the header `name`.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(':'));
        let (_, value) = headers.find(|(key, _)| key.eq_ignore_ascii_case(name))?;
        Some(value.trim())
    }

    /// Returns the body as JSON, or `null` if it is not JSON.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }
}

/// The server's reaction to a request.
#[derive(Debug, Clone)]
pub(crate) enum Response {
    /// Sends this text, which includes the status line and the headers.
    Raw(String),
    /// Closes the connection without a response.
    Disconnect,
    /// Keeps the connection open until the client gives up.
    Hang,
}

impl Response {
    /// Returns a response with a status such as `200 OK`.
    pub(crate) fn new(status: &str, body: &str) -> Response {
        Response::Raw(format_response(status, body))
    }

    /// Returns the response to a JSON-RPC call or batch. `execute` gets each method and its
    /// parameters.
    pub(crate) fn json_rpc(
        request: &Request,
        execute: impl FnMut(&str, &Value) -> RpcResult,
    ) -> Response {
        Response::new("200 OK", &json_rpc_body(&request.json(), execute))
    }

    /// Adds a `Date` header with a time in seconds since the Unix epoch.
    pub(crate) fn with_date(self, seconds: i64) -> Response {
        let Response::Raw(text) = self else {
            return self;
        };
        let date = DateTimePrinter::new()
            .timestamp_to_rfc9110_string(&Timestamp::from_second(seconds).unwrap())
            .unwrap();
        let (status_line, rest) = text.split_once('\n').unwrap();
        Response::Raw(format!("{status_line}\nDate: {date}\r\n{rest}"))
    }
}

/// Returns the text of an HTTP response.
pub(crate) fn format_response(status: &str, body: &str) -> String {
    let len = body.len();
    format!("HTTP/1.1 {status}\r\nContent-Length: {len}\r\nConnection: close\r\n\r\n{body}")
}

/// The error object of a JSON-RPC response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ErrorObject {
    pub(crate) code: i64,
    pub(crate) message: String,
}

impl ErrorObject {
    /// Returns go-ethereum's error for a method that the server lacks. (rpc/errors.go)
    pub(crate) fn unknown_method(method: &str) -> ErrorObject {
        ErrorObject {
            code: -32601,
            message: format!("the method {method} does not exist/is not available"),
        }
    }
}

impl From<&str> for ErrorObject {
    fn from(message: &str) -> ErrorObject {
        ErrorObject {
            code: -32000,
            message: message.to_owned(),
        }
    }
}

/// The outcome of one JSON-RPC call.
pub(crate) type RpcResult = Result<Value, ErrorObject>;

/// Returns the calls of a JSON-RPC request, which is one call or a batch.
pub(crate) fn calls_of(request: &Value) -> &[Value] {
    match request {
        Value::Array(calls) => calls,
        call => std::slice::from_ref(call),
    }
}

/// Returns the body of the response to a JSON-RPC call or batch.
pub(crate) fn json_rpc_body(
    request: &Value,
    mut execute: impl FnMut(&str, &Value) -> RpcResult,
) -> String {
    let mut responses = Vec::new();
    for call in calls_of(request) {
        let method = call["method"].as_str().unwrap_or_default();
        let (key, value) = match execute(method, &call["params"]) {
            Ok(result) => ("result", result),
            Err(error) => (
                "error",
                json!({"code": error.code, "message": error.message}),
            ),
        };
        let id = &call["id"];
        responses.push(format!(r#"{{"jsonrpc":"2.0","id":{id},"{key}":{value}}}"#));
    }
    if request.is_array() {
        format!("[{}]", responses.join(","))
    } else {
        responses.concat()
    }
}

/// Starts a server on 127.0.0.1 that runs until the test process exits, and returns its address.
pub(crate) fn serve(respond: impl Fn(&Request) -> Response + Send + Sync + 'static) -> SocketAddr {
    serve_connections(move |stream| exchange(stream, &respond))
}

/// Like [`serve`], for a test that must see each connection.
pub(crate) fn serve_connections(
    handler: impl Fn(&TcpStream) -> io::Result<()> + Send + Sync + 'static,
) -> SocketAddr {
    let server = HttpServer::start(([127, 0, 0, 1], 0).into(), handler);
    Box::leak(Box::new(server)).address()
}

/// Like [`serve`], with TLS. Returns the URL. The authority in tests/vectors/tls/ca.pem has signed
/// the certificate.
pub(crate) fn serve_tls(respond: impl Fn(&Request) -> Response + Send + Sync + 'static) -> String {
    let certificate = CertificateDer::from_pem_slice(include_bytes!("../vectors/tls/server.pem"));
    let key = PrivateKeyDer::from_pem_slice(include_bytes!("../vectors/tls/server.key"));
    #[expect(deprecated, reason = "the build has only one provider, ring")]
    let config = ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.unwrap()], key.unwrap());
    let config = Arc::new(config.unwrap());
    let address = serve_connections(move |stream| {
        let session = ServerConnection::new(Arc::clone(&config)).unwrap();
        exchange(StreamOwned::new(session, stream), &respond)
    });
    format!("https://localhost:{}", address.port())
}

/// Reads one request from a connection, and responds to it.
pub(crate) fn exchange(
    stream: impl Read + Write,
    respond: impl FnOnce(&Request) -> Response,
) -> io::Result<()> {
    exchange_with_limit(stream, usize::MAX, respond)
}

/// Like [`exchange`], but refuses a longer body than `max_body_len` without reading it. Closing the
/// connection then resets it. (go-ethereum rpc/http.go validateRequest)
pub(crate) fn exchange_with_limit(
    mut stream: impl Read + Write,
    max_body_len: usize,
    respond: impl FnOnce(&Request) -> Response,
) -> io::Result<()> {
    let mut reader = BufReader::new(&mut stream);
    let request = Request::read_head(&mut reader)?;
    let body_len = request.body_len()?;
    let response = if body_len > max_body_len {
        let message = format!("content length too large ({body_len}>{max_body_len})\n");
        Response::new("413 Request Entity Too Large", &message)
    } else {
        respond(&request.read_body(reader)?)
    };
    match response {
        Response::Raw(text) => stream
            .write_all(text.as_bytes())
            .and_then(|()| stream.flush()),
        Response::Disconnect => Ok(()),
        Response::Hang => stream.read_to_end(&mut Vec::new()).map(drop),
    }
}

/// Returns whether the client has closed its connection, after it has sent its request.
pub(crate) fn has_client_left(stream: &TcpStream) -> bool {
    _ = stream.set_nonblocking(true);
    let is_waiting = stream
        .peek(&mut [0])
        .is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
    _ = stream.set_nonblocking(false);
    !is_waiting
}

type Handler = dyn Fn(&TcpStream) -> io::Result<()> + Send + Sync;

/// A server whose port can be closed and opened again. Dropping the server stops it.
pub(crate) struct HttpServer {
    address: SocketAddr,
    handler: Arc<Handler>,
    is_closing: Arc<AtomicBool>,
    connection_count: Arc<AtomicUsize>,
    /// The thread that accepts connections while the port is open. It returns its listener.
    acceptor: Option<JoinHandle<TcpListener>>,
    /// Both ends of a connection, which keeps the system from giving a closed port to another test.
    reservation: Option<[TcpStream; 2]>,
}

impl HttpServer {
    /// Starts a server at `address`, whose port may be 0. Each connection gets its own thread.
    pub(crate) fn start(
        address: SocketAddr,
        handler: impl Fn(&TcpStream) -> io::Result<()> + Send + Sync + 'static,
    ) -> HttpServer {
        raise_open_file_limit();
        let mut server = HttpServer {
            address,
            handler: Arc::new(handler),
            is_closing: Arc::default(),
            connection_count: Arc::default(),
            acceptor: None,
            reservation: None,
        };
        server.open();
        server
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the number of connections that clients have opened.
    pub(crate) fn connection_count(&self) -> usize {
        self.connection_count.load(Ordering::SeqCst)
    }

    /// Makes the port accept connections, unless it does already.
    pub(crate) fn open(&mut self) {
        if self.acceptor.is_some() {
            return;
        }
        let listener = TcpListener::bind(self.address).unwrap();
        self.address = listener.local_addr().unwrap();
        self.is_closing.store(false, Ordering::SeqCst);

        let is_closing = Arc::clone(&self.is_closing);
        let connection_count = Arc::clone(&self.connection_count);
        let handler = Arc::clone(&self.handler);
        self.acceptor = Some(thread::spawn(move || {
            for stream in listener.incoming() {
                if is_closing.load(Ordering::SeqCst) {
                    break;
                }
                connection_count.fetch_add(1, Ordering::SeqCst);
                // I/O errors are expected, because a client may give up at any time.
                let handler = Arc::clone(&handler);
                run_on_idle_thread(Box::new(move || handler(&stream?)));
            }
            listener
        }));
    }

    /// Makes the port refuse connections.
    pub(crate) fn close(&mut self) {
        let Some(listener) = self.stop_accepting() else {
            return;
        };
        let client = TcpStream::connect(self.address).unwrap();
        let mut connections = listener.incoming().flatten();
        let accepted =
            connections.find(|stream| stream.peer_addr().ok() == client.local_addr().ok());
        self.reservation = Some([client, accepted.unwrap()]);
        drop(listener);

        // A child process that another test is starting has a copy of the listener until its exec.
        while TcpStream::connect(self.address).is_ok() {
            thread::sleep(Duration::from_millis(10));
        }
    }

    fn stop_accepting(&mut self) -> Option<TcpListener> {
        let acceptor = self.acceptor.take()?;
        self.is_closing.store(true, Ordering::SeqCst);
        // Only a connection wakes the thread.
        TcpStream::connect(self.address).ok()?;
        acceptor.join().ok()
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        self.stop_accepting();
    }
}

/// Raises the soft limit on open files. A simulated cluster has a dozen servers and many run at
/// once, whereas the usual limit is 1,024 on Linux and 256 on macOS.
pub(crate) fn raise_open_file_limit() {
    /// macOS has no hard limit, but may refuse a soft limit above this `OPEN_MAX`.
    const WANTED: u64 = 10_240;

    let mut limit = getrlimit(Resource::Nofile);
    if limit.current.is_some_and(|current| current < WANTED) {
        limit.current = Some(limit.maximum.unwrap_or(WANTED).min(WANTED));
        setrlimit(Resource::Nofile, limit).unwrap();
    }
}

type Job = Box<dyn FnOnce() -> io::Result<()> + Send>;

/// Runs `job` at once on another thread. Threads are reused, because on a busy host hundreds of
/// servers would wait for each other to map and unmap their stacks.
fn run_on_idle_thread(job: Job) {
    static IDLE_THREADS: Mutex<Vec<Sender<Job>>> = Mutex::new(Vec::new());

    let idle_thread = IDLE_THREADS.lock().unwrap().pop();
    if let Some(sender) = idle_thread {
        return sender.send(job).unwrap();
    }
    let (sender, jobs) = channel();
    sender.send(job).unwrap();
    thread::spawn(move || {
        for job in jobs {
            _ = job();
            IDLE_THREADS.lock().unwrap().push(sender.clone());
        }
    });
}
