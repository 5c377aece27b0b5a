//! Runs the pods of the StatefulSet as Docker containers, and commits blocks through their leader.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use op_conductor_init::gate::testing::Network;
use op_conductor_init::gate::{Image, check_docker};
use op_conductor_init::payload::Envelope;
use op_conductor_init::testing::LABEL;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio::sync::SemaphorePermit;

use super::docker::{import_binary_image, run_docker, try_docker};
use super::kubelet::{
    ConfigMaps, ContainerConfig, config_map_data, cron_job_containers, pod_index, run_kubectl_job,
    stateful_set_container,
};
use super::manifests::{expect_string, object_name, objects_of_kind};
use crate::common::output::RunOutput;
use crate::common::{CLUSTER_SLOTS, assert_no_docker_leftovers};

const TIMEOUT: Duration = Duration::from_mins(2);
/// The time between two polls, and before a failed init container restarts.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The op-conductor releases before and after the upgrade.
const RELEASES: [&str; 2] = ["v0.7.3", "v0.9.4"];
/// The number of stubs. Each stands in for the op-node and the execution client of one pod.
const STUB_COUNT: usize = 4;
const STUB_PORT: u16 = 8545;
const CONDUCTOR_PORT: u16 = 8547;

/// An emulated Kubernetes deployment with unmodified op-conductors. Dropping it removes its
/// containers and volumes.
pub(super) struct PodCluster {
    /// Owns the Docker network. It is `None` after the shutdown.
    site: Option<Network>,
    /// The name of the network, and the prefix of all containers and volumes.
    site_name: String,
    stateful_set: Value,
    /// The Job manifests by name.
    jobs: BTreeMap<String, Value>,
    backup_cron_job: Value,
    config_maps: ConfigMaps,
    /// The image with the binary under test.
    binary_image: String,
    /// The op-conductor images. New pods use the first one.
    conductor_images: Vec<String>,
    running_pods: BTreeSet<String>,
    /// The volumes that must be removed at the end.
    volumes: BTreeSet<String>,
    last_acknowledged: Envelope,
    start_time: Instant,
    _slots: SemaphorePermit<'static>,
}

impl PodCluster {
    /// Prepares the images and the network for the Kubernetes `objects`, and starts the stubs. No
    /// pod is running yet.
    pub(super) fn create(objects: &[Value]) -> PodCluster {
        let runtime = Runtime::new().unwrap();
        let slots = runtime.block_on(CLUSTER_SLOTS.acquire_many(2)).unwrap();
        runtime
            .block_on(check_docker())
            .unwrap_or_else(|reason| panic!("{reason}"));
        let mut conductor_images = Vec::new();
        for release in RELEASES {
            let target = format!("op-conductor:{release}").parse().unwrap();
            conductor_images.push(
                runtime
                    .block_on(Image::for_target(&target, &|_| ()))
                    .unwrap()
                    .name,
            );
        }
        let (site, stub_image) = runtime.block_on(async {
            let site = Network::create().await.unwrap();
            (site, Image::stub(&|_| ()).await.unwrap().name)
        });

        let site_name = site.name().to_owned();
        let cluster = PodCluster {
            site: Some(site),
            binary_image: format!("op-conductor-init/{site_name}"),
            site_name,
            stateful_set: objects_of_kind(objects, "StatefulSet")
                .next()
                .unwrap()
                .clone(),
            backup_cron_job: objects_of_kind(objects, "CronJob").next().unwrap().clone(),
            jobs: objects_of_kind(objects, "Job")
                .map(|job| (object_name(job), job.clone()))
                .collect(),
            config_maps: objects_of_kind(objects, "ConfigMap")
                .map(|map| (object_name(map), config_map_data(map)))
                .collect(),
            conductor_images,
            running_pods: BTreeSet::new(),
            volumes: BTreeSet::new(),
            last_acknowledged: Envelope::decode(include_bytes!("../../vectors/payload/v3.ssz"))
                .unwrap(),
            start_time: Instant::now(),
            _slots: slots,
        };
        import_binary_image(&cluster.binary_image);
        cluster.start_stubs(&stub_image);
        cluster
    }

    /// Starts the stubs under the DNS names that the manifests use for op-node and the execution
    /// client.
    fn start_stubs(&self, stub_image: &str) {
        // Docker fills a volume from the image of the first container that mounts it.
        let chain_mount = self.docker_name("chain:/chain");
        run_docker(&[
            "run",
            "--rm",
            "--volume",
            &chain_mount,
            &self.binary_image,
            "--version",
        ]);

        for index in 0..STUB_COUNT {
            let node_alias = format!("op-node-{index}.op-node");
            let client_alias = format!("op-reth-{index}.op-reth");
            let mut args = self.base_run_args(&format!("stub-{index}"));
            args.extend(
                [
                    "--network-alias",
                    &node_alias,
                    "--network-alias",
                    &client_alias,
                ]
                .map(str::to_owned),
            );
            args.extend(
                [
                    "--detach",
                    "--publish",
                    "127.0.0.1::8545",
                    "--volume",
                    &chain_mount,
                ]
                .map(str::to_owned),
            );
            args.extend(
                [
                    stub_image,
                    "--addr",
                    "0.0.0.0:8545",
                    "--head-file",
                    "/chain/head.ssz",
                ]
                .map(str::to_owned),
            );
            run_docker(&args);
        }
    }

    /// Prefixes the name of a container or volume, to make it unique on the Docker daemon.
    fn docker_name(&self, name: &str) -> String {
        format!("{}-{name}", self.site_name)
    }

    fn conductor_container(&self, pod: &str) -> String {
        self.docker_name(&format!("{pod}-op-conductor"))
    }

    fn data_volume(&self, pod: &str) -> String {
        self.docker_name(&format!("data-{pod}"))
    }

    /// Returns the name by which other pods reach `pod`.
    fn dns_name(&self, pod: &str) -> String {
        format!(
            "{pod}.{}",
            expect_string(&self.stateful_set["spec"]["serviceName"])
        )
    }

    /// Returns the start of a `docker run` command, which sets the name, the label and the network.
    fn base_run_args(&self, container: &str) -> Vec<String> {
        let name = self.docker_name(container);
        let label = format!("{LABEL}={}", self.site_name);
        [
            "run",
            "--name",
            &name,
            "--label",
            &label,
            "--network",
            &self.site_name,
        ]
        .map(str::to_owned)
        .to_vec()
    }

    /// Returns the `docker run` command for a container of the manifests.
    fn run_args(
        &self,
        container: &str,
        config: ContainerConfig,
        image: &str,
        docker_flags: &[&str],
    ) -> Vec<String> {
        let mut args = self.base_run_args(container);
        args.extend(["--user", &config.user, "--group-add", &config.fs_group].map(str::to_owned));
        for (name, value) in &config.env {
            args.extend(["--env".to_owned(), format!("{name}={value}")]);
        }
        for mount in &config.mounts {
            args.extend(["--volume".to_owned(), self.docker_name(mount)]);
        }
        for path in config.empty_dirs {
            args.extend(["--tmpfs".to_owned(), path]);
        }
        if config.is_root_read_only {
            args.push("--read-only".to_owned());
        }
        args.extend(docker_flags.iter().map(ToString::to_string));
        args.push(image.to_owned());
        args.extend(config.args);
        args
    }

    /// Returns the `docker run` command for one container of a pod of the StatefulSet.
    fn pod_run_args(
        &self,
        pod: &str,
        container: &str,
        image: &str,
        docker_flags: &[&str],
    ) -> Vec<String> {
        let config = stateful_set_container(&self.stateful_set, container, pod, &self.config_maps);
        self.run_args(&format!("{pod}-{container}"), config, image, docker_flags)
    }

    /// Prints the description of the next event, with the elapsed time.
    pub(super) fn log_event(&self, description: &str) {
        println!(
            "{:5.1} s  {description}",
            self.start_time.elapsed().as_secs_f32()
        );
    }

    pub(super) fn run_job(&mut self, name: &str) {
        run_kubectl_job(&self.jobs[name], &mut self.config_maps);
    }

    /// Runs the containers of the backup CronJob one after another, and returns their output.
    pub(super) fn run_backup_job(&mut self) -> String {
        self.volumes
            .insert(self.docker_name("op-conductor-backups"));
        let mut output = String::new();
        for config in cron_job_containers(&self.backup_cron_job, &self.config_maps) {
            output += &run_docker(&self.run_args("backup", config, &self.binary_image, &["--rm"]));
            output.push('\n');
        }
        output
    }

    /// Runs the init container of a pod once, without starting the pod.
    pub(super) fn try_init_container(&mut self, pod: &str) -> RunOutput {
        self.volumes.insert(self.data_volume(pod));
        self.run_init_container(pod)
    }

    fn run_init_container(&self, pod: &str) -> RunOutput {
        try_docker(&self.pod_run_args(pod, "state", &self.binary_image, &["--rm"]))
    }

    /// Starts pods concurrently, and returns the output of their successful init containers.
    pub(super) fn start_pods(&mut self, pods: &[&str]) -> String {
        for pod in pods {
            self.volumes.insert(self.data_volume(pod));
            self.running_pods.insert((*pod).to_owned());
        }
        let cluster = &*self;
        std::thread::scope(|scope| {
            let threads: Vec<_> = pods
                .iter()
                .map(|pod| scope.spawn(move || cluster.start_pod(pod)))
                .collect();
            threads
                .into_iter()
                .map(|thread| thread.join().unwrap())
                .collect()
        })
    }

    /// Restarts a pod's init container until it succeeds, and then starts op-conductor. Returns the
    /// output of the init container on one line.
    fn start_pod(&self, pod: &str) -> String {
        let deadline = Instant::now() + TIMEOUT;
        let mut init = self.run_init_container(pod);
        while !init.status.success() {
            assert!(Instant::now() < deadline, "{pod}: {init}");
            sleep(POLL_INTERVAL);
            init = self.run_init_container(pod);
        }

        let dns_name = self.dns_name(pod);
        let port = format!("127.0.0.1::{CONDUCTOR_PORT}");
        // `--hostname` lets the pod resolve its own name without DNS, as in Kubernetes.
        let docker_flags = [
            "--detach",
            "--restart",
            "always",
            "--publish",
            &port,
            "--hostname",
            pod,
            "--network-alias",
            &dns_name,
        ];
        run_docker(&self.pod_run_args(
            pod,
            "op-conductor",
            &self.conductor_images[0],
            &docker_flags,
        ));
        init.single_line()
    }

    /// Terminates a pod gracefully, as the kubelet does.
    pub(super) fn stop_pod(&mut self, pod: &str) {
        run_docker(&["stop", "-t", "10", &self.conductor_container(pod)]);
        self.kill_pod(pod);
    }

    /// Removes a pod without a graceful shutdown.
    pub(super) fn kill_pod(&mut self, pod: &str) {
        run_docker(&["rm", "--force", &self.conductor_container(pod)]);
        self.running_pods.remove(pod);
    }

    pub(super) fn kill_pods(&mut self, pods: &[&str]) {
        for pod in pods {
            self.kill_pod(pod);
        }
    }

    pub(super) fn delete_volume(&self, pod: &str) {
        run_docker(&["volume", "rm", &self.data_volume(pod)]);
    }

    /// Makes pods that start from now on use the newer release of op-conductor.
    pub(super) fn upgrade_image(&mut self) {
        self.conductor_images.remove(0);
    }

    /// Adds a pod to the Raft cluster as a voter, as the deployment's README describes.
    pub(super) fn add_member(&self, pod: &str) {
        // The leader refuses a server that does not listen yet.
        let deadline = Instant::now() + TIMEOUT;
        while let Err(error) = self.call_conductor(pod, "conductor_leader", &json!([])) {
            assert!(Instant::now() < deadline, "{error}\n{}", self.log_tails());
            sleep(POLL_INTERVAL);
        }

        let address = format!("{}:50050", self.dns_name(pod));
        self.call_conductor(
            &self.wait_for_leader(),
            "conductor_addServerAsVoter",
            &json!([pod, address, 0]),
        )
        .unwrap();
    }

    /// Removes a pod from the Raft cluster.
    pub(super) fn remove_member(&self, pod: &str) {
        self.call_conductor(
            &self.wait_for_leader(),
            "conductor_removeServer",
            &json!([pod, 0]),
        )
        .unwrap();
    }

    /// Asserts that there is one leader, which is the active sequencer, has the last acknowledged
    /// block, and commits three more. Returns the leader.
    pub(super) fn assert_chain_continues(&mut self) -> String {
        let leader = self.wait_for_leader();
        assert_eq!(
            self.stored_head_hash(&leader),
            self.last_acknowledged_hash(),
            "{leader} lost a block\n{}",
            self.log_tails()
        );
        for _ in 0..3 {
            self.commit_next_block();
        }
        leader
    }

    /// Waits until every running pod has stored the last acknowledged block.
    pub(super) fn wait_until_all_caught_up(&self) {
        let deadline = Instant::now() + TIMEOUT;
        let expected_hash = self.last_acknowledged_hash();
        for pod in &self.running_pods {
            while self.stored_head_hash(pod) != expected_hash {
                assert!(
                    Instant::now() < deadline,
                    "{pod} did not receive the last block\n{}",
                    self.log_tails()
                );
                sleep(POLL_INTERVAL);
            }
        }
    }

    /// Waits until the same pod is the only leader and the only active sequencer, and returns it.
    fn wait_for_leader(&self) -> String {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let leaders: Vec<&String> = self
                .running_pods
                .iter()
                .filter(|pod| self.is_leader(pod))
                .collect();
            let sequencers: Vec<&String> = self
                .running_pods
                .iter()
                .filter(|pod| self.is_sequencing(pod))
                .collect();
            if leaders.len() == 1 && leaders == sequencers {
                return leaders[0].clone();
            }
            assert!(
                Instant::now() < deadline,
                "leaders: {leaders:?}, active sequencers: {sequencers:?}\n{}",
                self.log_tails()
            );
            sleep(POLL_INTERVAL);
        }
    }

    fn is_leader(&self, pod: &str) -> bool {
        self.call_conductor(pod, "conductor_leader", &json!([])) == Ok(json!(true))
    }

    fn is_sequencing(&self, pod: &str) -> bool {
        let stub_url = self.stub_url(pod_index(pod));
        call_rpc(&stub_url, "admin_sequencerActive", &json!([])) == Ok(json!(true))
    }

    /// Commits the next block through the current leader, and sends it to all execution clients as
    /// gossip would.
    fn commit_next_block(&mut self) {
        let block = self.last_acknowledged.child().unwrap();
        let params = json!([block.to_json().unwrap()]);
        let deadline = Instant::now() + TIMEOUT;
        while let Err(error) = self.call_conductor(
            &self.wait_for_leader(),
            "conductor_commitUnsafePayload",
            &params,
        ) {
            assert!(Instant::now() < deadline, "{error}\n{}", self.log_tails());
            sleep(POLL_INTERVAL);
        }
        self.last_acknowledged = block;

        for index in 0..STUB_COUNT {
            call_rpc(
                &self.stub_url(&index.to_string()),
                "admin_postUnsafePayload",
                &params,
            )
            .unwrap();
        }
    }

    fn last_acknowledged_hash(&self) -> Value {
        json!(self.last_acknowledged.head().hash.to_string())
    }

    /// Returns the hash of the unsafe head on the volume of a running pod, or null if it has none.
    fn stored_head_hash(&self, pod: &str) -> Value {
        let mount = format!("{}:/data:ro", self.data_volume(pod));
        let state_dir_flag = format!("--state-dir=/data/{pod}");
        let output = run_docker(&[
            "run",
            "--rm",
            "--volume",
            &mount,
            &self.binary_image,
            "info",
            "--format=json",
            &state_dir_flag,
        ]);
        let info: Value = serde_json::from_str(&output).unwrap();
        info["nodes"][0]["unsafe_head"]["hash"].clone()
    }

    fn call_conductor(&self, pod: &str, method: &str, params: &Value) -> Result<Value, String> {
        let url = published_url(&self.conductor_container(pod), CONDUCTOR_PORT)?;
        call_rpc(&url, method, params)
    }

    fn stub_url(&self, pod_index: &str) -> String {
        published_url(&self.docker_name(&format!("stub-{pod_index}")), STUB_PORT).unwrap()
    }

    /// Returns the last log lines of every running op-conductor.
    fn log_tails(&self) -> String {
        let mut tails = String::new();
        for pod in &self.running_pods {
            let log = try_docker(&["logs", "--tail", "30", &self.conductor_container(pod)]);
            tails += &format!("---- {pod}\n{}\n", log.text().trim());
        }
        tails
    }

    /// Removes the containers, the volumes and the image of the binary, and ignores errors.
    fn remove_docker_resources(&mut self) {
        let label_filter = format!("label={LABEL}={}", self.site_name);
        let containers = try_docker(&["ps", "--all", "--quiet", "--filter", &label_filter]);
        for id in containers.text().trim().lines() {
            try_docker(&["rm", "--force", id]);
        }
        self.volumes.insert(self.docker_name("chain"));
        for volume in &self.volumes {
            try_docker(&["volume", "rm", "--force", volume]);
        }
        try_docker(&["rmi", "--force", &self.binary_image]);
    }

    /// Removes everything that the cluster created, and asserts that nothing is left.
    pub(super) fn shut_down(mut self) {
        self.log_event("end");
        self.remove_docker_resources();
        drop(self.site.take());

        assert_no_docker_leftovers(&self.site_name);
        let name_filter = format!("name={}", self.site_name);
        assert_eq!(
            run_docker(&["volume", "ls", "--quiet", "--filter", &name_filter]),
            ""
        );
    }
}

impl Drop for PodCluster {
    fn drop(&mut self) {
        if self.site.is_some() {
            self.remove_docker_resources();
        }
    }
}

/// Returns the URL on the host for a published port of a container. The URL changes whenever the
/// container starts.
fn published_url(container: &str, port: u16) -> Result<String, String> {
    let output = try_docker(&["port", container, &port.to_string()]);
    let text = output.text().trim().to_owned();
    if !output.status.success() {
        return Err(text);
    }
    Ok(format!(
        "http://{}",
        text.lines().next().unwrap_or_default()
    ))
}

/// Calls a JSON-RPC method, and returns its result or a description of the failure.
fn call_rpc(url: &str, method: &str, params: &Value) -> Result<Value, String> {
    let request =
        json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
    let agent = ureq::Agent::config_builder()
        .timeout_global(Some(Duration::from_secs(5)))
        .build()
        .new_agent();
    let mut http_response = agent
        .post(url)
        .header("Content-Type", "application/json")
        .send(&request)
        .map_err(|error| error.to_string())?;
    let body = http_response
        .body_mut()
        .read_to_string()
        .map_err(|error| error.to_string())?;

    let mut response: Value = serde_json::from_str(&body).map_err(|error| error.to_string())?;
    match response.get("error") {
        Some(error) => Err(error.to_string()),
        None => Ok(response["result"].take()),
    }
}
