//! Finds the running members among the checked servers, which a repair must drain.

use std::collections::BTreeMap;

use crate::cli::render::cluster_status::ClusterReport;
use crate::host::ConductorProcess;
use crate::member::DrainForecast;

/// Returns the forecast of a drain for each of the `checked` op-conductors that is a running
/// member, by server id. `on_host` has all op-conductors of this host.
pub(super) fn forecast_drains(
    checked: &[ConductorProcess],
    on_host: &[ConductorProcess],
    clusters: &[ClusterReport],
) -> BTreeMap<String, DrainForecast> {
    let mut forecasts = BTreeMap::new();
    for conductor in checked {
        if let Some(forecast) = forecast_drain(conductor, on_host, clusters) {
            forecasts.insert(conductor.id.clone(), forecast);
        }
    }
    forecasts
}

fn forecast_drain(
    conductor: &ConductorProcess,
    on_host: &[ConductorProcess],
    clusters: &[ClusterReport],
) -> Option<DrainForecast> {
    let Some(cluster) = clusters.iter().find(|cluster| is_in(cluster, conductor)) else {
        return conductor.pid.map(|_| DrainForecast::NeedsMembersFile);
    };
    let forecast = DrainForecast::new(&conductor.id, cluster.observations()?, cluster.status()?)?;
    // Without flags, `member` refuses to choose among several clusters of a host.
    let is_only_cluster = on_host.iter().all(|other| is_in(cluster, other));
    if forecast == DrainForecast::Succeeds && !is_only_cluster {
        return Some(DrainForecast::NeedsMembersFile);
    }
    Some(forecast)
}

/// Returns whether `conductor` was observed as a server of `cluster`.
pub(super) fn is_in(cluster: &ClusterReport, conductor: &ConductorProcess) -> bool {
    let dir = conductor.dir.as_deref();
    dir.is_some_and(|dir| cluster.local_server(dir).is_some())
}
