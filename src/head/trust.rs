//! Certificates that HTTPS trusts: the built-in ones, and the machine's, where curl looks for them too.

use std::fs;
use std::path::{Path, PathBuf};

use ureq::tls::{Certificate, PemItem, RootCerts, parse_pem};
use webpki_root_certs::TLS_SERVER_ROOT_CERTS;

/// Of Debian and Alpine, Fedora, openSUSE, and macOS. (Go crypto/x509/root_linux.go certFiles)
const FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The built-in ones, and those of the file that `SSL_CERT_FILE` names, or else of the system's.
pub(super) fn roots() -> RootCerts {
    let named = std::env::var_os("SSL_CERT_FILE")
        .filter(|name| !name.is_empty())
        .map(PathBuf::from);
    let file = named.or_else(|| {
        FILES
            .iter()
            .map(PathBuf::from)
            .find(|file| Path::exists(file))
    });
    // Whoever needs one of a file that can't be read hears that its issuer is unknown.
    let text = file
        .and_then(|file| fs::read(file).ok())
        .unwrap_or_default();
    let own = parse_pem(&text).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    TLS_SERVER_ROOT_CERTS
        .iter()
        .map(|certificate| Certificate::from_der(certificate))
        .chain(own)
        .into()
}
