//! A proxy for Docker's socket, which makes the daemon appear faulty to a single client.

use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

const DISK_FULL_RESPONSE: &str = "HTTP/1.1 500 Internal Server Error\r\nConnection: close\r\n\
                                  Content-Length: 21\r\n\r\n{\"message\":\"no disk\"}";

/// The proxy's reaction to the request that triggers the fault.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    /// All requests are delayed until this time has passed.
    Stall(Duration),
    /// The request fails.
    Reject,
    /// New containers get no host names on their network.
    DropAliases,
}

/// A stall that outlasts the test.
pub(super) const HANG: Fault = Fault::Stall(Duration::from_secs(3600));

/// The state that all connections share.
struct Injector {
    /// The texts that a request's first line must contain to trigger the fault.
    trigger: &'static [&'static str],
    fault: Fault,
    triggered_at: OnceLock<Instant>,
}

/// A running proxy.
pub(super) struct DockerProxy {
    socket: PathBuf,
    injector: Arc<Injector>,
}

impl DockerProxy {
    /// Starts a proxy with its socket in `dir`. It injects `fault` at a request whose first line has
    /// all texts of `trigger`.
    pub(super) fn start(dir: &Path, trigger: &'static [&'static str], fault: Fault) -> DockerProxy {
        let socket = dir.join("docker.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let injector = Arc::new(Injector {
            trigger,
            fault,
            triggered_at: OnceLock::new(),
        });
        let shared = Arc::clone(&injector);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let injector = Arc::clone(&shared);
                thread::spawn(move || serve(&client, &injector));
            }
        });
        DockerProxy { socket, injector }
    }

    /// Returns the value of `DOCKER_HOST` that selects this proxy.
    pub(super) fn docker_host(&self) -> String {
        format!("unix://{}", self.socket.display())
    }

    pub(super) fn is_triggered(&self) -> bool {
        self.injector.triggered_at.get().is_some()
    }
}

/// Connects a client to the real daemon.
fn serve(client: &UnixStream, injector: &Injector) {
    let host = std::env::var("DOCKER_HOST").unwrap_or("unix:///var/run/docker.sock".to_owned());
    let path = host
        .strip_prefix("unix://")
        .expect("Docker has a local socket");
    let daemon = UnixStream::connect(path).unwrap();
    thread::scope(|scope| {
        scope.spawn(|| {
            _ = io::copy(&mut &daemon, &mut &*client);
            _ = client.shutdown(Shutdown::Both);
        });
        _ = forward_requests(client, &daemon, injector);
        _ = daemon.shutdown(Shutdown::Both);
    });
}

/// Forwards a client's requests, and injects the fault.
fn forward_requests(
    mut client: &UnixStream,
    mut daemon: &UnixStream,
    injector: &Injector,
) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    loop {
        let len = client.read(&mut buffer)?;
        if len == 0 {
            return Ok(());
        }
        let start = String::from_utf8_lossy(&buffer[..len.min(256)]);
        let first_line = start.lines().next().unwrap_or_default();
        if injector
            .trigger
            .iter()
            .all(|text| first_line.contains(text))
        {
            injector.triggered_at.get_or_init(Instant::now);
            if matches!(injector.fault, Fault::Reject) {
                return client.write_all(DISK_FULL_RESPONSE.as_bytes());
            }
        }
        if let (Fault::Stall(duration), Some(start)) = (injector.fault, injector.triggered_at.get())
        {
            thread::sleep(duration.saturating_sub(start.elapsed()));
        }
        if let (Fault::DropAliases, Some(_)) = (injector.fault, injector.triggered_at.get()) {
            drop_aliases(&mut buffer[..len]);
        }
        daemon.write_all(&buffer[..len])?;
    }
}

/// Renames the JSON key of a container's aliases, and keeps the length of the request.
fn drop_aliases(request: &mut [u8]) {
    const KEY: &[u8] = b"\"Aliases\":[";
    if let Some(start) = request.windows(KEY.len()).position(|bytes| bytes == KEY) {
        request[start..][..KEY.len()].copy_from_slice(b"\"Ignored\":[");
    }
}
