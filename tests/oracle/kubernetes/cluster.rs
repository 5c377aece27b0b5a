//! The pods as containers, and what is expected of them after each event.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use op_conductor_init::gate::testing::Site;
use op_conductor_init::gate::{Image, LABEL, docker_answers};
use op_conductor_init::payload::Envelope;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio::sync::SemaphorePermit;

use super::kubelet::{ConfigMaps, Launch, data, run_job, text};
use crate::common::{SLOTS, nothing_left};

const PATIENCE: Duration = Duration::from_mins(2);
/// Between two looks, and before an init container starts again.
const POLL: Duration = Duration::from_millis(300);
/// Before and after the upgrade.
const RELEASES: [&str; 2] = ["v0.7.3", "v0.9.4"];
/// op-node and execution client of each pod.
const STUBS: usize = 4;
const RPC_PORT: u16 = 8547;

/// A cluster of pods, and the chain that they agree on.
pub(super) struct Life {
    site: Option<Site>,
    name: String,
    set: Value,
    jobs: BTreeMap<String, Value>,
    cron_job: Value,
    maps: ConfigMaps,
    /// Our image, and op-conductor's of both releases.
    tool: String,
    conductors: Vec<String>,
    running: BTreeSet<String>,
    volumes: BTreeSet<String>,
    /// The last block that a leader acknowledged.
    block: Envelope,
    began: Instant,
    _slot: SemaphorePermit<'static>,
}

/// Runs docker; status, and all that it printed.
pub(super) fn docker(arguments: &[&str]) -> (i32, String) {
    let output = Command::new("docker").args(arguments).output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    (
        output.status.code().unwrap_or(-1),
        String::from_utf8_lossy(&printed).trim().to_owned(),
    )
}

fn docker_does(arguments: &[&str]) -> String {
    let (code, printed) = docker(arguments);
    assert_eq!(code, 0, "docker {arguments:?}: {printed}");
    printed
}

/// An image with the command as it was built here, and with directories of which a new volume gets
/// owner, mode and content: `/data` and `/backups` are as Kubernetes mounts them for a group, and
/// `/chain` has the chain's files.
pub(super) fn import_tool(name: &str) {
    let binary = env!("CARGO_BIN_EXE_op-conductor-init");
    let libraries = Command::new("ldd").arg(binary).output().unwrap();
    let libraries = String::from_utf8(libraries.stdout).unwrap();
    let libraries = libraries
        .split_whitespace()
        .filter(|word| word.starts_with('/'));
    let mut archive = tar::Builder::new(Vec::new());
    let mut add = |path: &str, kind, mode, gid, content: &[u8]| {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_uid(0);
        header.set_gid(gid);
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, path, content).unwrap();
    };
    let (file, directory) = (tar::EntryType::Regular, tar::EntryType::Directory);
    add(
        "op-conductor-init",
        file,
        0o755,
        0,
        &fs::read(binary).unwrap(),
    );
    for library in libraries {
        add(&library[1..], file, 0o755, 0, &fs::read(library).unwrap());
    }
    add("data", directory, 0o2775, 1000, &[]);
    add("data/lost+found", directory, 0o700, 0, &[]);
    add("backups", directory, 0o2775, 1000, &[]);
    add("chain", directory, 0o755, 0, &[]);
    for (name, source) in [
        ("chain/head.json", "tests/vectors/payload/v3.block.json"),
        ("chain/head.ssz", "tests/vectors/payload/v3.ssz"),
        ("chain/rollup.json", "oracle/op-conductor/rollup.json"),
    ] {
        add(
            name,
            file,
            0o644,
            0,
            &fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join(source)).unwrap(),
        );
    }
    let archive = archive.into_inner().unwrap();
    let mut import = Command::new("docker")
        .args([
            "import",
            "--change",
            r#"ENTRYPOINT ["/op-conductor-init"]"#,
            "-",
            name,
        ])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    import.stdin.take().unwrap().write_all(&archive).unwrap();
    assert!(import.wait().unwrap().success());
}

/// Calls a method; its result, or why there is none.
fn call(url: &str, method: &str, params: &Value) -> Result<Value, String> {
    let question =
        json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
    let agent = ureq::Agent::config_builder()
        .timeout_global(Some(Duration::from_secs(5)))
        .build()
        .new_agent();
    let request = agent.post(url).header("Content-Type", "application/json");
    let mut response = request.send(&question).map_err(|error| error.to_string())?;
    let answer = response
        .body_mut()
        .read_to_string()
        .map_err(|error| error.to_string())?;
    let mut answer: Value = serde_json::from_str(&answer).map_err(|error| error.to_string())?;
    match answer.get("error") {
        Some(error) => Err(error.to_string()),
        None => Ok(answer["result"].take()),
    }
}

impl Life {
    pub(super) fn begin(objects: &[Value]) -> Life {
        let runtime = Runtime::new().unwrap();
        let slot = runtime.block_on(SLOTS.acquire_many(2)).unwrap();
        let (site, stub, conductors) = runtime.block_on(async {
            docker_answers()
                .await
                .unwrap_or_else(|reason| panic!("{reason}"));
            let mut conductors = Vec::new();
            for release in RELEASES {
                let target = format!("op-conductor:{release}").parse().unwrap();
                conductors.push(Image::of(&target, &|_| ()).await.unwrap().name);
            }
            (
                Site::create().await.unwrap(),
                Image::stub(&|_| ()).await.unwrap().name,
                conductors,
            )
        });
        let name = site.name().to_owned();
        let of_kind =
            |kind: &'static str| objects.iter().filter(move |object| object["kind"] == kind);
        let by_name = |object: &Value| (text(&object["metadata"]["name"]), object.clone());
        let life = Life {
            site: Some(site),
            tool: format!("op-conductor-init/{name}"),
            name,
            set: of_kind("StatefulSet").next().unwrap().clone(),
            cron_job: of_kind("CronJob").next().unwrap().clone(),
            jobs: of_kind("Job").map(by_name).collect(),
            maps: of_kind("ConfigMap")
                .map(|map| (text(&map["metadata"]["name"]), data(map)))
                .collect(),
            conductors,
            running: BTreeSet::new(),
            volumes: BTreeSet::new(),
            block: Envelope::decode(include_bytes!("../../vectors/payload/v3.ssz")).unwrap(),
            began: Instant::now(),
            _slot: slot,
        };
        import_tool(&life.tool);
        // The first container that uses it fills it.
        let chain = format!("{}-chain:/chain", life.name);
        docker_does(&["run", "--rm", "--volume", &chain, &life.tool, "--version"]);
        for index in 0..STUBS {
            let container = format!("{}-stub-{index}", life.name);
            let aliases = [
                format!("op-node-{index}.op-node"),
                format!("op-reth-{index}.op-reth"),
            ];
            let mut arguments = life.run(&container);
            aliases
                .iter()
                .for_each(|alias| arguments.extend(["--network-alias".to_owned(), alias.clone()]));
            arguments.extend(
                [
                    "--detach",
                    "--publish",
                    "127.0.0.1::8545",
                    "--volume",
                    &chain,
                ]
                .map(str::to_owned),
            );
            arguments.extend(
                [
                    &stub,
                    "--addr",
                    "0.0.0.0:8545",
                    "--head-file",
                    "/chain/head.ssz",
                ]
                .map(str::to_owned),
            );
            docker_does(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        }
        life
    }

    /// What every container of this life is started with.
    fn run(&self, container: &str) -> Vec<String> {
        let label = format!("{LABEL}={}", self.name);
        [
            "run",
            "--name",
            container,
            "--label",
            &label,
            "--network",
            &self.name,
        ]
        .map(str::to_owned)
        .to_vec()
    }

    /// The arguments of docker for one container of a pod.
    fn container(&self, pod: &str, name: &str, image: &str, more: &[&str]) -> Vec<String> {
        self.launch(
            &format!("{pod}-{name}"),
            Launch::new(&self.set, name, pod, &self.maps),
            image,
            more,
        )
    }

    fn launch(&self, container: &str, launch: Launch, image: &str, more: &[&str]) -> Vec<String> {
        let Launch {
            arguments,
            variables,
            mounts,
            user,
            fs_group,
        } = launch;
        let mut all = self.run(&format!("{}-{container}", self.name));
        all.extend(["--user", &user, "--group-add", &fs_group].map(str::to_owned));
        variables
            .iter()
            .for_each(|(name, value)| all.extend(["--env".to_owned(), format!("{name}={value}")]));
        mounts.iter().for_each(|(volume, path)| {
            all.extend([
                "--volume".to_owned(),
                format!("{}-{volume}:{path}", self.name),
            ]);
        });
        all.extend(more.iter().chain([&image]).map(ToString::to_string));
        all.extend(arguments);
        all
    }

    pub(super) fn event(&self, name: &str) {
        println!("{:5.1} s  {name}", self.began.elapsed().as_secs_f32());
    }

    pub(super) fn job(&mut self, name: &str) {
        run_job(&self.jobs[name], &mut self.maps);
    }

    /// Runs the containers of the cron job once, one after the other; what they said.
    pub(super) fn night(&mut self) -> String {
        self.volumes
            .insert(format!("{}-op-conductor-backups", self.name));
        let run = |launch| {
            let arguments = self.launch("backup", launch, &self.tool, &["--rm"]);
            docker_does(&arguments.iter().map(String::as_str).collect::<Vec<_>>()) + "\n"
        };
        Launch::of_cron_job(&self.cron_job, &self.maps)
            .into_iter()
            .map(run)
            .collect()
    }

    /// Runs the init container of a pod once: its status, and what it said.
    pub(super) fn try_init(&mut self, pod: &str) -> (i32, String) {
        self.volumes.insert(format!("{}-data-{pod}", self.name));
        self.init(pod)
    }

    fn init(&self, pod: &str) -> (i32, String) {
        let arguments = self.container(pod, "state", &self.tool, &["--rm"]);
        let (code, said) = docker(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        // On one line: words are found wherever lines are broken.
        (code, said.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// Starts pods at the same time, each with its init container as often as that fails; what
    /// those said at last.
    pub(super) fn start(&mut self, pods: &[&str]) -> String {
        for pod in pods {
            self.volumes.insert(format!("{}-data-{pod}", self.name));
            self.running.insert((*pod).to_owned());
        }
        let life = &*self;
        scope(|scope| {
            let started: Vec<_> = pods
                .iter()
                .map(|pod| scope.spawn(move || life.start_one(pod)))
                .collect();
            started.into_iter().map(|one| one.join().unwrap()).collect()
        })
    }

    fn start_one(&self, pod: &str) -> String {
        let end = Instant::now() + PATIENCE;
        let said = loop {
            match self.init(pod) {
                (0, said) => break said,
                (code, said) => assert!(Instant::now() < end, "{pod}: status {code}: {said}"),
            }
            sleep(POLL);
        };
        let alias = self.dns_name(pod);
        let port = format!("127.0.0.1::{RPC_PORT}");
        // As in Kubernetes, a pod knows its own name without DNS.
        let names = ["--hostname", pod, "--network-alias", &alias];
        let more = [
            &["--detach", "--restart", "always", "--publish", &port],
            &names[..],
        ]
        .concat();
        let arguments =
            self.container(pod, "op-conductor", self.conductors.first().unwrap(), &more);
        docker_does(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        said
    }

    /// Asks the pod's op-conductor to end, as the kubelet does.
    pub(super) fn stop(&mut self, pod: &str) {
        docker_does(&[
            "stop",
            "-t",
            "10",
            &format!("{}-{pod}-op-conductor", self.name),
        ]);
        self.kill(pod);
    }

    /// The pod is gone without a word.
    pub(super) fn kill(&mut self, pod: &str) {
        docker_does(&[
            "rm",
            "--force",
            &format!("{}-{pod}-op-conductor", self.name),
        ]);
        self.running.remove(pod);
    }

    pub(super) fn lose_volume(&mut self, pod: &str) {
        docker_does(&["volume", "rm", &format!("{}-data-{pod}", self.name)]);
    }

    /// From now on pods start with the newer release.
    pub(super) fn upgrade(&mut self) {
        self.conductors.remove(0);
    }

    fn url(&self, container: &str, port: u16) -> Result<String, String> {
        // The port changes with each start of the container.
        match docker(&[
            "port",
            &format!("{}-{container}", self.name),
            &port.to_string(),
        ]) {
            (0, address) => Ok(format!(
                "http://{}",
                address.lines().next().unwrap_or_default()
            )),
            (_, reason) => Err(reason),
        }
    }

    fn conductor(&self, pod: &str, method: &str, params: &Value) -> Result<Value, String> {
        call(
            &self.url(&format!("{pod}-op-conductor"), RPC_PORT)?,
            method,
            params,
        )
    }

    fn sequences(&self, pod: &str) -> bool {
        let index = pod.rsplit_once('-').unwrap().1;
        let stub = self.url(&format!("stub-{index}"), 8545).unwrap();
        call(&stub, "admin_sequencerActive", &json!([])) == Ok(json!(true))
    }

    /// The pod that leads and sequences, and is the only one that does.
    fn leader(&self) -> String {
        let end = Instant::now() + PATIENCE;
        loop {
            let leads = |pod: &&String| {
                self.conductor(pod, "conductor_leader", &json!([])) == Ok(json!(true))
            };
            let leaders: Vec<&String> = self.running.iter().filter(leads).collect();
            let sequencers: Vec<&String> = self
                .running
                .iter()
                .filter(|pod| self.sequences(pod))
                .collect();
            if leaders.len() == 1 && leaders == sequencers {
                return leaders[0].clone();
            }
            assert!(
                Instant::now() < end,
                "{leaders:?} lead and {sequencers:?} sequence\n{}",
                self.logs()
            );
            sleep(POLL);
        }
    }

    /// One server leads and sequences, has the last block that was acknowledged, and takes the next
    /// ones; the leader.
    pub(super) fn goes_on(&mut self) -> String {
        let leader = self.leader();
        let expected = json!(self.block.head().hash.to_string());
        assert_eq!(
            self.stored(&leader),
            expected,
            "{leader} lost a block\n{}",
            self.logs()
        );
        for _ in 0..3 {
            self.commit();
        }
        leader
    }

    /// Hash of the highest block that is on the pod's volume, while it runs.
    fn stored(&self, pod: &str) -> Value {
        let volume = format!("{}-data-{pod}:/data:ro", self.name);
        let state = format!("--state-dir=/data/{pod}");
        let arguments = [
            "run",
            "--rm",
            "--volume",
            &volume,
            &self.tool,
            "info",
            "--format=json",
            &state,
        ];
        let info: Value = serde_json::from_str(&docker_does(&arguments)).unwrap();
        info["nodes"][0]["unsafe_head"]["hash"].clone()
    }

    /// Waits until every pod has the last block.
    pub(super) fn all_caught_up(&self) {
        let (end, expected) = (
            Instant::now() + PATIENCE,
            json!(self.block.head().hash.to_string()),
        );
        for pod in &self.running {
            while self.stored(pod) != expected {
                assert!(
                    Instant::now() < end,
                    "{pod} never gets the last block\n{}",
                    self.logs()
                );
                sleep(POLL);
            }
        }
    }

    /// Commits the next block through whoever leads, and gives it to all execution clients, as
    /// gossip does.
    fn commit(&mut self) {
        let block = self.block.child().unwrap();
        let params = json!([block.to_json().unwrap()]);
        let end = Instant::now() + PATIENCE;
        while let Err(reason) =
            self.conductor(&self.leader(), "conductor_commitUnsafePayload", &params)
        {
            assert!(Instant::now() < end, "{reason}\n{}", self.logs());
            sleep(POLL);
        }
        self.block = block;
        for index in 0..STUBS {
            call(
                &self.url(&format!("stub-{index}"), 8545).unwrap(),
                "admin_postUnsafePayload",
                &params,
            )
            .unwrap();
        }
    }

    /// Makes a pod a member, as the README says.
    pub(super) fn add(&self, pod: &str) {
        let address = format!("{}:50050", self.dns_name(pod));
        self.conductor(
            &self.leader(),
            "conductor_addServerAsVoter",
            &json!([pod, address, 0]),
        )
        .unwrap();
    }

    /// The name by which other pods find it.
    fn dns_name(&self, pod: &str) -> String {
        format!("{pod}.{}", text(&self.set["spec"]["serviceName"]))
    }

    pub(super) fn remove(&self, pod: &str) {
        self.conductor(&self.leader(), "conductor_removeServer", &json!([pod, 0]))
            .unwrap();
    }

    /// The last lines of every container.
    fn logs(&self) -> String {
        let of = |pod: &String| {
            let container = format!("{}-{pod}-op-conductor", self.name);
            format!(
                "---- {pod}\n{}\n",
                docker(&["logs", "--tail", "30", &container]).1
            )
        };
        self.running.iter().map(of).collect()
    }

    fn clean(&mut self) {
        let label = format!("label={LABEL}={}", self.name);
        let containers = docker(&["ps", "--all", "--quiet", "--filter", &label]).1;
        containers
            .lines()
            .for_each(|id| drop(docker(&["rm", "--force", id])));
        self.volumes.insert(format!("{}-chain", self.name));
        self.volumes
            .iter()
            .for_each(|volume| drop(docker(&["volume", "rm", "--force", volume])));
        docker(&["rmi", "--force", &self.tool]);
    }

    pub(super) fn end(mut self) {
        self.event("end");
        self.clean();
        drop(self.site.take());
        nothing_left(&self.name);
        assert_eq!(
            docker_does(&[
                "volume",
                "ls",
                "--quiet",
                "--filter",
                &format!("name={}", self.name)
            ]),
            ""
        );
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        if self.site.is_some() {
            self.clean();
        }
    }
}
