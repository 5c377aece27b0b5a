//! Observes a cluster through the URLs that the user names.

use super::Timeouts;
use super::local_server::LocalConductor;
use super::network::Network;
use super::roster::Roster;
use super::sampler::Sampler;
use super::target::Target;
use super::watch::watch_status;
use crate::host::{ConductorProcess, StartupStage};
use crate::status::observation::{NoResponse, Observations, Vantage};

/// None of the op-conductors that the user named responds. The fields describe the first one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot query op-conductor at {address}: {reason}")]
pub(crate) struct NoTargetResponds {
    pub address: String,
    pub reason: NoResponse,
}

/// Observes the cluster of the op-conductors that the user named.
///
/// `local_conductors` are the running op-conductors in the network namespace of this process. If a
/// members file names one of them, its process and its Raft log are observed too. Only this
/// combination shows both the leader's log and every op-node, which a manual start requires.
pub(crate) fn observe_targets(
    targets: &[Target],
    local_conductors: &[ConductorProcess],
    timeouts: Timeouts,
) -> Result<Observations, NoTargetResponds> {
    let network = Network::from_system(timeouts.remote_request);
    let roster = Roster::new(Vec::new(), distinct_targets(targets, &network));
    let mut locals = Vec::new();
    for target in targets {
        let process = local_conductors
            .iter()
            .find(|process| is_served_by(target, process, &network));
        if let Some(process) = process {
            let mut local = LocalConductor::inspect(process, timeouts);
            local.check_state(timeouts);
            locals.push(local);
        }
    }
    let mut sampler = Sampler::new(&network, roster, locals, Vantage::Remote, timeouts);

    let first_sample = sampler.sample();
    let has_response = first_sample
        .all_servers()
        .any(|server| server.conductor.is_ok() || server.op_node.status().is_some());
    if !has_response {
        let first = first_sample.all_servers().next();
        return Err(NoTargetResponds {
            address: first
                .map(|server| server.rpc.display.clone())
                .unwrap_or_default(),
            reason: first
                .and_then(|server| server.conductor.clone().err())
                .unwrap_or(NoResponse::NotQueried),
        });
    }
    Ok(watch_status(&mut sampler, first_sample))
}

/// Returns whether the URL of `target` leads directly to the local `process`. An equal server id is
/// not enough, because another cluster may use the same ids.
fn is_served_by(target: &Target, process: &ConductorProcess, network: &Network) -> bool {
    let address = &target.conductor;
    if target.id.as_ref() != Some(&process.id)
        || process.stage != StartupStage::Listening
        || !address.has_same_port_and_path(&process.rpc)
    {
        return false;
    }
    if process.listens_on_all_addresses() {
        network.is_local_host(&address.host)
    } else {
        network.is_same_host(&address.host, &process.rpc.host)
    }
}

/// Removes each URL that leads to the same server as an earlier one, because it would otherwise
/// count as a further member that is up. A gateway can route by host name, so a name is compared
/// only with an equal name or with an IP address.
fn distinct_targets(targets: &[Target], network: &Network) -> Vec<Target> {
    let mut distinct: Vec<Target> = Vec::new();
    for target in targets {
        let address = &target.conductor;
        let is_repeated = distinct.iter().map(Target::address).any(|earlier| {
            let is_comparable = earlier.host == address.host
                || is_ip_address(&earlier.host)
                || is_ip_address(&address.host);
            is_comparable
                && earlier.has_same_port_and_path(address)
                && network.is_same_host(&earlier.host, &address.host)
        });
        if !is_repeated {
            distinct.push(target.clone());
        }
    }
    distinct
}

fn is_ip_address(host: &str) -> bool {
    host.trim_matches(['[', ']'])
        .parse::<std::net::IpAddr>()
        .is_ok()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use super::*;
    use crate::host::Processes;

    /// Returns the op-conductor of the server n1, which listens on port 8547 of `rpc_host`.
    fn listening_process(rpc_host: &str) -> ConductorProcess {
        let proc_root = tempfile::tempdir().unwrap();
        let process_dir = proc_root.path().join("7");
        let cmdline =
            format!("op-conductor --raft.server.id=n1 --rpc.port=8547 --rpc.addr={rpc_host} ");
        fs::create_dir(&process_dir).unwrap();
        fs::write(process_dir.join("comm"), "op-conductor\n").unwrap();
        fs::write(process_dir.join("cmdline"), cmdline.replace(' ', "\0")).unwrap();

        let mut process = Processes::from_proc_root(proc_root.path())
            .running_conductors()
            .remove(0);
        process.stage = StartupStage::Listening;
        process
    }

    #[test]
    fn local_process_serves_only_a_url_that_leads_to_it() {
        let network = Network::from_system(Duration::ZERO);
        for (rpc_host, id, url, expected) in [
            ("0.0.0.0", "n1", "http://127.0.0.1:8547", true),
            ("127.0.0.2", "n1", "http://127.0.0.2:8547", true),
            ("127.0.0.2", "n1", "http://127.0.0.1:8547", false),
            ("0.0.0.0", "n2", "http://127.0.0.1:8547", false),
            ("0.0.0.0", "n1", "http://127.0.0.1:8548", false),
            ("0.0.0.0", "n1", "http://127.0.0.1:8547/n1", false),
            // This address is reserved for documentation, so it is not one of this host.
            ("0.0.0.0", "n1", "http://203.0.113.1:8547", false),
        ] {
            let target = Target {
                id: Some(id.to_owned()),
                ..Target::from_url(url, &[]).unwrap()
            };
            let process = listening_process(rpc_host);
            assert_eq!(
                is_served_by(&target, &process, &network),
                expected,
                "{rpc_host} {id} {url}"
            );
        }
    }

    #[test]
    fn repeated_url_counts_once() {
        let urls = [
            "http://127.0.0.1:1",
            "http://127.0.0.1:1/",
            "http://127.0.0.1:2",
            "http://127.0.0.1:1/n2",
        ];
        let targets = urls.map(|url| Target::from_url(url, &[]).unwrap());
        let distinct = distinct_targets(&targets, &Network::from_system(Duration::ZERO));
        let addresses: Vec<String> = distinct
            .iter()
            .map(|target| target.address().to_string())
            .collect();
        assert_eq!(
            addresses,
            ["127.0.0.1:1", "127.0.0.1:2", "http://127.0.0.1:1/..."]
        );
    }
}
