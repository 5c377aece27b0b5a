//! Tests HTTPS in an image that, like the released one, has no system certificates.

use super::docker::{import_binary_image, try_docker};
use crate::common::http_server::{Response, serve_tls};

const TLS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/tls");

#[test]
fn https_trusts_only_ssl_cert_file_in_scratch_image() {
    let url = serve_tls(|request| Response::json_rpc(request, |_, _| Err("heard by https".into())));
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
    let output = try_docker(&[&docker_args[..], &generate_args].concat());
    output.text().trim().to_owned()
}
