//! Starts a cluster on a copy of the state.

use futures_util::future::try_join_all;

use crate::durable::temp_dir;
use crate::gate::checks::{ClusterPurpose, StartedCluster};
use crate::gate::cluster::conductor_cluster::ConductorCluster;
use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::cluster::host_fault::{check_peer_is_reachable, check_port_is_reachable};
use crate::gate::cluster::node_spec::NodeSpec;
use crate::gate::cluster::raft_containers::Cluster;
use crate::gate::cluster::sequencer_containers::{ChainHead, Sequencer};
use crate::gate::container::Storage;
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::state_copy::StateCopy;
use crate::gate::{Error, SampleBlock};

/// Starts a cluster of `program` on stubs, after checking that the network works.
pub(super) async fn start_on_stubs(
    state: &StateCopy,
    network: Network,
    program: &ConductorImage,
    sample: SampleBlock,
    purpose: ClusterPurpose,
) -> Result<StartedCluster, Error> {
    let stubs = if program.is_raft_only() {
        Vec::new()
    } else {
        start_stubs(state, &network, sample).await?
    };
    match stubs.first().zip(stubs.last()) {
        Some((first, last)) => {
            check_port_is_reachable(&first.op_node).await?;
            check_peer_is_reachable(&first.op_node, &last.op_node).await?;
        }
        None => probe_raft_node(&program.image).await?,
    }
    start_cluster(network, stubs, state, program, purpose).await
}

/// Starts one stub for each op-conductor.
async fn start_stubs(
    state: &StateCopy,
    network: &Network,
    sample: SampleBlock,
) -> Result<Vec<Sequencer>, Error> {
    let image = &Image::stub(&|_| ()).await?;
    let hosts: Vec<String> = state
        .nodes
        .iter()
        .map(|_| network.next_name("stub"))
        .collect();
    let head = state.head_payload(sample);
    try_join_all(
        hosts
            .iter()
            .map(|host| Sequencer::start_stub(network, host, image, head, ChainHead::Seeded)),
    )
    .await
}

/// Starts `program` for every server that has a directory in `state`, each with its sequencer.
pub(crate) async fn start_cluster(
    network: Network,
    sequencers: Vec<Sequencer>,
    state: &StateCopy,
    program: &ConductorImage,
    purpose: ClusterPurpose,
) -> Result<StartedCluster, Error> {
    let mut cluster = ConductorCluster::new(network);
    cluster
        .sequencers
        .extend(state.nodes.iter().cloned().zip(sequencers));
    let directories: Vec<_> = state.nodes.iter().map(|id| state.directory(id)).collect();
    let mut nodes = Vec::new();
    for (id, directory) in state.nodes.iter().zip(&directories) {
        nodes.push(NodeSpec {
            id,
            address: state.address(id)?,
            storage: Storage::Copy(directory),
        });
    }
    cluster
        .start_nodes(
            &program.in_phase(purpose.first_phase()),
            &nodes,
            purpose.first_flags(state),
        )
        .await?;
    Ok(StartedCluster {
        servers: cluster,
        purpose,
    })
}

/// Checks that the port of a Raft-only node without state can be reached.
async fn probe_raft_node(image: &Image) -> Result<(), Error> {
    let empty_dir = temp_dir("gate")?;
    let mut cluster = Cluster::new(Network::create().await?);
    cluster.start(image, "probe", empty_dir.path(), &[]).await?;
    check_port_is_reachable(cluster.container("probe")?).await?;
    cluster.tear_down().await
}
