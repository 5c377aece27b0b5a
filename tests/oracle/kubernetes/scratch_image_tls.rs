//! Tests HTTPS in an image that, like the released one, has no system certificates.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::docker::{import_binary_image, try_docker};

const TLS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/tls");

#[test]
fn https_trusts_only_ssl_cert_file_in_scratch_image() {
    let url = start_https_server();
    let image = format!("op-conductor-init/oci{}-https", std::process::id());
    import_binary_image(&image);

    let with_ca_file = run_generate_in_image(&image, &url, "SSL_CERT_FILE=/tls/ca.pem");
    let without_ca_file = run_generate_in_image(&image, &url, "SSL_CERT_FILE=");
    try_docker(&["image", "rm", &image]);

    assert!(with_ca_file.contains("heard by https"), "{with_ca_file}");
    assert!(
        without_ca_file.contains("UnknownIssuer"),
        "{without_ca_file}"
    );
}

/// Starts a local HTTPS server that answers each request with the JSON-RPC error "heard by https".
/// Returns its URL.
fn start_https_server() -> String {
    let certificates =
        vec![CertificateDer::from_pem_file(format!("{TLS_DIR}/server.pem")).unwrap()];
    let key = PrivateKeyDer::from_pem_file(format!("{TLS_DIR}/server.key")).unwrap();
    let config = Arc::new(
        ServerConfig::builder()
            .with_no_client_auth()
            .with_single_cert(certificates, key)
            .unwrap(),
    );
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();

    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let connection = ServerConnection::new(Arc::clone(&config)).unwrap();
            let mut stream = StreamOwned::new(connection, socket);
            // A client that does not trust the certificate sends no request.
            if stream.read(&mut [0; 4096]).is_err() {
                continue;
            }

            let body = r#"{"jsonrpc":"2.0","id":1,"error":{"code":1,"message":"heard by https"}}"#;
            _ = write!(
                stream,
                "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
            // Keep the connection open until the client has read the response.
            if stream.flush().is_ok() {
                _ = stream.read_to_end(&mut Vec::new());
            }
        }
    });
    format!("https://localhost:{port}")
}

/// Runs `generate` in a container, with `url` as the execution client and with one environment
/// variable. Returns the output.
fn run_generate_in_image(image: &str, url: &str, env_var: &str) -> String {
    let volume = format!("{TLS_DIR}:/tls:ro");
    let docker_args = [
        "run",
        "--rm",
        "--network=host",
        "--user=65532",
        "--volume",
        &volume,
        "--env",
        env_var,
        image,
    ];
    let generate_args = [
        "generate",
        "--nodes=a:1",
        "--server-ids=a",
        "--initial-leader=a",
        "--dry-run",
        "--execution-rpc",
        url,
    ];
    try_docker(&[&docker_args[..], &generate_args].concat()).text
}
