//! Calls to the program in a container: JSON-RPC, or the control of raft alone.

use std::time::Duration;

use serde_json::{Value, json};
use ureq::http::Request;

use super::container::Container;
use super::{Cause, Error, RPC_PORT, START_TIMEOUT, wait_for};

const TIMEOUT: Duration = Duration::from_secs(10);

impl Container {
    /// URL at which others on the network reach it.
    pub(super) fn url(&self) -> String {
        format!("http://{}:{RPC_PORT}", self.host)
    }

    /// Calls `method path`; the JSON of the answer. An error has `node` as its name.
    pub(super) async fn http(
        &self,
        node: &str,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<Value, Error> {
        let request = Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", self.address().await?));
        let request = request
            .header("Content-Type", "application/json")
            .body(body.to_owned());
        let answer = tokio::task::spawn_blocking(|| exchange(request))
            .await
            .unwrap_or_else(|error| Err(error.into()));
        answer.map_err(|source| Error::Call {
            node: node.to_owned(),
            call: format!("{method} {path}"),
            source,
        })
    }

    /// Calls a method of JSON-RPC; its result.
    pub(super) async fn rpc(
        &self,
        node: &str,
        method: &str,
        params: &Value,
    ) -> Result<Value, Error> {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let mut answer = self.http(node, "POST", "/", &request.to_string()).await?;
        let Some(error) = answer.get("error") else {
            return Ok(answer.get_mut("result").map(Value::take).into());
        };
        let source = Cause::Refused {
            message: error.to_string(),
        };
        Err(Error::Call {
            node: node.to_owned(),
            call: method.to_owned(),
            source,
        })
    }

    /// The same for a program that is known by its host name.
    pub(super) async fn call(&self, method: &str, params: &Value) -> Result<Value, Error> {
        self.rpc(&self.host, method, params).await
    }

    /// Waits until it answers this method.
    pub(super) async fn answers(&self, method: &str) -> Result<(), Error> {
        let look = || async {
            match self.call(method, &json!([])).await {
                Err(error) if !self.is_running().await? => Err(error),
                answer => Ok(answer.ok()),
            }
        };
        let Err(cause) = wait_for(method, START_TIMEOUT, look).await else {
            return Ok(());
        };
        let last = self.lines().await?.pop().unwrap_or_default().text;
        Err(Error::NoStart {
            program: self.host.clone(),
            last,
            cause: cause.into(),
        })
    }
}

fn exchange(request: ureq::http::Result<Request<String>>) -> Result<Value, Cause> {
    // A proxy from the environment leads nowhere near the node.
    let config = ureq::Agent::config_builder()
        .timeout_global(Some(TIMEOUT))
        .proxy(None)
        .http_status_as_error(false)
        .allow_non_standard_methods(true);
    let mut answer =
        crate::head::new_agent(config.build()).run(request.map_err(ureq::Error::Http)?)?;
    let status = answer.status();
    let text = answer.body_mut().read_to_string()?;
    if !status.is_success() {
        return Err(Cause::Refused {
            message: text.trim().to_owned(),
        });
    }
    serde_json::from_str(&text).map_err(|_| Cause::Unexpected {
        expected: "JSON",
        found: text,
    })
}
