//! The root certificates that HTTPS requests trust.

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;

use rustls_native_certs::{CertificateResult, load_certs_from_paths, load_native_certs};
use ureq::tls::{Certificate, TlsConfig};
use webpki_root_certs::TLS_SERVER_ROOT_CERTS;

/// OpenSSL's default certificate bundle on Alpine and macOS.
const DEFAULT_CERT_FILE: &str = "/etc/ssl/cert.pem";
/// OpenSSL's default certificate directory on Linux.
const DEFAULT_CERT_DIR: &str = "/etc/ssl/certs";

/// The fix for a certificate that is rejected. Unlike curl, rustls rejects an authority's certificate
/// from a server even if it is trusted, and `openssl req -x509` creates such a certificate by default.
/// (rustls-webpki src/verify_cert.rs)
pub(crate) const CERTIFICATE_HINT: &str = "check that the port serves HTTPS, and that its \
    certificate has not expired and names the host in the URL. To trust a private authority, name \
    its certificate in SSL_CERT_FILE, or in cert_path if you use config.toml. A self-signed \
    certificate needs the extension basicConstraints=critical,CA:FALSE";

/// The built-in root certificates, together with those in `SSL_CERT_FILE` or, if that variable is
/// unset or empty, those of the system.
#[derive(Debug)]
pub(super) struct TrustStore {
    /// The value of `SSL_CERT_FILE`.
    pub(super) cert_file: Option<OsString>,
}

impl TrustStore {
    /// Returns the trust store that the environment of this process selects.
    pub(super) fn from_env() -> TrustStore {
        TrustStore {
            cert_file: env::var_os("SSL_CERT_FILE"),
        }
    }

    /// Reads the certificates, which takes some milliseconds, and returns TLS settings that trust
    /// them and those in `ca_file`.
    ///
    /// Unreadable files are skipped. A request that needs one of their certificates then fails with
    /// an unknown issuer.
    pub(super) fn load_tls_config(&self, ca_file: Option<&Path>) -> TlsConfig {
        let mut roots = Vec::new();
        for der in TLS_SERVER_ROOT_CERTS {
            roots.push(Certificate::from_der(der));
        }
        let mut added = self.load_host_certificates().certs;
        added.extend(load_certs_from_paths(ca_file, None).certs);
        for der in &added {
            roots.push(Certificate::from_der(der).to_owned());
        }
        #[expect(deprecated, reason = "aws-lc would add a large C library to the build")]
        let provider = rustls::crypto::ring::default_provider();
        TlsConfig::builder()
            .root_certs(roots.into())
            .unversioned_rustls_crypto_provider(Arc::new(provider))
            .build()
    }

    /// Reads the certificates that this host adds to the built-in ones.
    fn load_host_certificates(&self) -> CertificateResult {
        match &self.cert_file {
            None => load_native_certs(),
            // `load_native_certs` would treat the empty value as a file name, and find nothing.
            Some(file) if file.is_empty() => load_certs_from_paths(
                Some(Path::new(DEFAULT_CERT_FILE)),
                Some(Path::new(DEFAULT_CERT_DIR)),
            ),
            Some(file) => load_certs_from_paths(Some(Path::new(file)), None),
        }
    }
}

#[cfg(test)]
mod tests {
    use ureq::tls::RootCerts;

    use super::*;

    fn root_count(cert_file: &str) -> usize {
        let trust_store = TrustStore {
            cert_file: Some(cert_file.into()),
        };
        match trust_store.load_tls_config(None).root_certs() {
            RootCerts::Specific(roots) => roots.len(),
            other => panic!("expected a list of certificates, found {other:?}"),
        }
    }

    #[test]
    fn cert_file_adds_to_the_built_in_roots() {
        let ca_file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/tls/ca.pem");
        assert_eq!(root_count(ca_file), TLS_SERVER_ROOT_CERTS.len() + 1);
    }

    #[test]
    fn missing_cert_file_leaves_the_built_in_roots() {
        assert_eq!(root_count("/no/such/file.pem"), TLS_SERVER_ROOT_CERTS.len());
    }
}
