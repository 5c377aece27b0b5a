//! Calls the program in a container, through JSON-RPC or through the REST API of the Raft-only
//! node.

use std::time::Duration;

use serde_json::{Value, json};

use crate::gate::container::Container;
use crate::gate::{Cause, Error, START_TIMEOUT, wait_for};
use crate::rpc::{encode_request, send_to_container};
use crate::text::check_json_size;

/// Timeout for a request that needs no agreement between servers.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

impl Container {
    /// Returns the URL at which other containers on the network reach this one.
    pub(crate) fn url(&self) -> String {
        format!("http://{}:{}", self.host, self.rpc_port)
    }

    /// Sends an HTTP request, and returns the JSON in the response. Errors name the container
    /// `node`.
    pub(crate) async fn http(
        &self,
        node: &str,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<Value, Error> {
        self.http_with_timeout(node, method, path, body, REQUEST_TIMEOUT)
            .await
    }

    /// Sends an HTTP request like [`Container::http`], and waits for at most `timeout`.
    pub(super) async fn http_with_timeout(
        &self,
        node: &str,
        method: &str,
        path: &str,
        body: &str,
        timeout: Duration,
    ) -> Result<Value, Error> {
        let text = self.request_text(node, method, path, body, timeout).await?;
        check_json_size(text.as_bytes())
            .and_then(|()| serde_json::from_str(&text))
            .map_err(|_| {
                Error::unexpected_response(node, &format!("{method} {path}"), "JSON", &text)
            })
    }

    /// Requests `path` as the HTTP probe of a deployment does, which reads only the status.
    pub(crate) async fn probe(&self, node: &str, path: &str) -> Result<(), Error> {
        self.request_text(node, "GET", path, "", REQUEST_TIMEOUT)
            .await?;
        Ok(())
    }

    /// Sends an HTTP request, and returns the body of a successful response.
    async fn request_text(
        &self,
        node: &str,
        method: &str,
        path: &str,
        body: &str,
        timeout: Duration,
    ) -> Result<String, Error> {
        let request = HttpRequest {
            method: method.to_owned(),
            url: format!("http://{}{path}", self.published_address().await?),
            body: body.to_owned(),
            timeout,
        };
        let response = tokio::task::spawn_blocking(move || request.send())
            .await
            .unwrap_or_else(|error| Err(error.into()));
        if matches!(response, Err(Cause::Http(_))) {
            self.forget_published_address();
        }
        response.map_err(|source| Error::Call {
            node: node.to_owned(),
            call: format!("{method} {path}"),
            source,
        })
    }

    /// Calls a JSON-RPC method, and returns its result. Errors name the container `node`.
    pub(crate) async fn rpc(
        &self,
        node: &str,
        method: &str,
        params: &Value,
    ) -> Result<Value, Error> {
        self.rpc_at(node, "/", method, params, REQUEST_TIMEOUT)
            .await
    }

    /// Calls a method of a stub on the path that responds even during a simulated crash.
    pub(crate) async fn control(&self, method: &str, params: &Value) -> Result<Value, Error> {
        self.rpc_at(&self.host, "/control", method, params, START_TIMEOUT)
            .await
    }

    /// Calls a JSON-RPC method at `path`, and waits for at most `timeout`.
    pub(super) async fn rpc_at(
        &self,
        node: &str,
        path: &str,
        method: &str,
        params: &Value,
        timeout: Duration,
    ) -> Result<Value, Error> {
        let request = encode_request(method, params);
        let mut response = self
            .http_with_timeout(node, "POST", path, &request, timeout)
            .await
            .map_err(|error| match error {
                Error::Call { node, source, .. } => Error::Call {
                    node,
                    call: method.to_owned(),
                    source,
                },
                other => other,
            })?;
        if let Some(error) = response.get("error") {
            return Err(Error::Call {
                node: node.to_owned(),
                call: method.to_owned(),
                source: Cause::Refused {
                    message: error.to_string(),
                },
            });
        }
        Ok(response
            .get_mut("result")
            .map(Value::take)
            .unwrap_or_default())
    }

    /// Calls a JSON-RPC method, and returns its result. Errors name the container by its host name.
    pub(crate) async fn call(&self, method: &str, params: &Value) -> Result<Value, Error> {
        self.rpc(&self.host, method, params).await
    }

    /// Waits until a call of `method` succeeds.
    ///
    /// # Errors
    /// Fails with the container's last log line if the container exits or the timeout expires.
    pub(crate) async fn wait_until_serving(&self, method: &str) -> Result<(), Error> {
        let Err(cause) = wait_for(method, START_TIMEOUT, || self.poll_method(method)).await else {
            return Ok(());
        };
        let last_line = self.log_lines().await?.pop().unwrap_or_default().text;
        Err(Error::not_serving(&self.host, last_line, cause))
    }

    /// Calls `method` once. Returns `None` if the call fails while the container is still running.
    async fn poll_method(&self, method: &str) -> Result<Option<Value>, Error> {
        match self.call(method, &json!([])).await {
            Ok(result) => Ok(Some(result)),
            Err(_) if self.is_running().await? => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// An HTTP request that owns its data, so that it can be sent from a blocking thread.
struct HttpRequest {
    method: String,
    url: String,
    body: String,
    timeout: Duration,
}

impl HttpRequest {
    /// Sends the request, and returns the body of a successful response.
    fn send(&self) -> Result<String, Cause> {
        let response = send_to_container(&self.method, &self.url, &self.body, self.timeout)?;
        if !response.status.is_success() {
            let message = format!("HTTP status {} {}", response.status.as_u16(), response.body);
            return Err(Cause::Refused {
                message: message.trim().to_owned(),
            });
        }
        Ok(response.body)
    }
}
