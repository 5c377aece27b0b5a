//! What survives a disaster: directories of any origin, and execution clients in any state.

use std::collections::BTreeSet;
use std::{fs, slice};

use crate::stored_state::chain::Block;
use crate::stored_state::client::Client;
use crate::stored_state::copy_mark::backdate_mark;
use crate::stored_state::disk::Disk;
use crate::stored_state::promise::{Evidence, PlanInputs};
use crate::stored_state::world::World;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Origin {
    Original,
    Corrupt,
    /// A plain copy from any earlier time, or the disk of a server that missed a recovery.
    OldCopy,
    Compacted,
    Salvaged,
    Backup,
    Restored,
    /// The server's own disk, which was restored from a backup before the server last ran.
    RestoredAndRun,
    OtherCluster,
}

pub(super) const ORIGINS: &[(Origin, usize)] = &[
    (Origin::Original, 10),
    (Origin::Corrupt, 6),
    (Origin::OldCopy, 6),
    (Origin::Compacted, 1),
    (Origin::Salvaged, 2),
    (Origin::Backup, 2),
    (Origin::Restored, 2),
    (Origin::OtherCluster, 1),
];

pub(super) const INTACT_ORIGINS: &[(Origin, usize)] =
    &[(Origin::Original, 6), (Origin::RestoredAndRun, 1)];

/// An argument of `recover plan`, and the truth about it.
pub(super) struct Input {
    pub(super) path: String,
    pub(super) origin: Origin,
    /// The state before any corruption.
    pub(super) disk: Disk,
    /// The generation of `disk`, or `None` if it belongs to another cluster.
    pub(super) generation: Option<u32>,
    /// The blocks that are readable.
    pub(super) blocks: BTreeSet<Block>,
    /// Whether corruption has changed the bytes of the log.
    pub(super) has_altered_entry: bool,
}

impl Input {
    /// Creates an input for the server whose present state is `own`. Returns `None` if the history
    /// has no such input.
    pub(super) fn new(world: &mut World, own: &Disk, origin: Origin) -> Option<Input> {
        let id = &own.id;
        let (disk, generation) = match origin {
            Origin::OldCopy | Origin::Backup | Origin::Restored => {
                let moment = world.any_moment();
                (moment.disk(id)?.clone(), Some(moment.generation))
            }
            Origin::OtherCluster => (world.generate_other_cluster().disk(id)?.clone(), None),
            _ => (own.clone(), Some(world.present().generation)),
        };
        let disks = slice::from_ref(&disk);
        let mut blocks = disk.blocks();
        let path = match origin {
            Origin::Original | Origin::OldCopy | Origin::OtherCluster => {
                format!("{}/{id}", world.write_disks(disks))
            }
            Origin::Corrupt => {
                let dir = world.write_disks(disks);
                blocks = world.corrupt(&dir, &disk);
                format!("{dir}/{id}")
            }
            Origin::Compacted => {
                let dir = world.write_disks(disks);
                world.run(&format!("compact {dir} --output-dir {dir}-compacted"));
                let is_equal = world.holds(&format!("{dir}-compacted"), disks);
                world.check("compact: the copy has the same state", is_equal);
                format!("{dir}-compacted/{id}")
            }
            Origin::Salvaged => {
                let dir = world.write_disks(disks);
                let readable = world.corrupt(&dir, &disk);
                let outcome = world.run(&format!("salvage {dir} --output-dir {dir}-salvaged"));
                let path = format!("{dir}-salvaged/{id}");
                if outcome.is_success() {
                    let is_complete = disk.is_salvaged_in(&world.host.path(&path));
                    world.check(
                        "salvage: exit status 0 means that nothing is lost",
                        is_complete,
                    );
                }
                blocks = &Disk::read(&world.host.path(&path))?.blocks() & &readable;
                path
            }
            Origin::Backup => world.back_up(disks)?,
            Origin::Restored => restore_copy(world, &disk)?,
            Origin::RestoredAndRun => {
                let earlier = world.any_moment().disk(id)?.clone();
                // Halts cover restored state that has received no later block.
                if earlier.position() >= disk.position() || earlier.head() == disk.head() {
                    return None;
                }
                let path = restore_copy(world, &earlier)?;
                backdate_mark(&world.host.path(&path));
                fs::remove_dir_all(world.host.path(&path).join("snapshots")).unwrap();
                disk.write(&world.host.path(&path), &world.tree);
                path
            }
        };
        Some(Input {
            has_altered_entry: origin == Origin::Corrupt && blocks != disk.blocks(),
            path,
            origin,
            disk,
            generation,
            blocks,
        })
    }

    fn evidence(&self) -> Evidence {
        match self.origin {
            Origin::Backup | Origin::Restored | Origin::Compacted | Origin::Salvaged => {
                Evidence::Stale
            }
            Origin::Original
            | Origin::Corrupt
            | Origin::OldCopy
            | Origin::RestoredAndRun
            | Origin::OtherCluster => Evidence::of_own_state(&self.disk),
        }
    }
}

/// Returns what `inputs` prove together.
pub(super) fn classify_inputs(inputs: &[Input]) -> PlanInputs {
    let mut plan_inputs = PlanInputs::default();
    for input in inputs {
        if matches!(input.origin, Origin::Corrupt | Origin::Salvaged) {
            plan_inputs.add_corrupt(&input.disk, input.evidence(), &input.blocks);
        } else {
            plan_inputs.add(&input.disk, input.evidence());
        }
    }
    plan_inputs
}

/// Backs up a server, restores it to a new directory, and returns the server's directory there.
fn restore_copy(world: &mut World, disk: &Disk) -> Option<String> {
    let backup = world.back_up(slice::from_ref(disk))?;
    let dir = world.host.new_name("restored");
    let outcome = world.run_and_accept(&format!("restore {backup} {dir} --force"), &["GUARD-005"]);
    outcome.is_success().then(|| format!("{dir}/{}", disk.id))
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum ClientState {
    Current,
    Lagging,
    /// The client is on a branch that Raft has never acknowledged.
    Forked,
    Down,
}

const CLIENT_STATES: &[(ClientState, usize)] = &[
    (ClientState::Current, 4),
    (ClientState::Lagging, 2),
    (ClientState::Forked, 2),
    (ClientState::Down, 1),
];

#[derive(Debug, Clone, Copy)]
enum HeadSource {
    Log,
    File,
    OneClient,
    AllClients,
}

const HEAD_SOURCES: &[(HeadSource, usize)] = &[
    (HeadSource::Log, 5),
    (HeadSource::File, 1),
    (HeadSource::OneClient, 1),
    (HeadSource::AllClients, 3),
];

/// The flags that tell `recover plan` about blocks outside of Raft, and the truth about them.
#[derive(Default)]
pub(super) struct HeadFlags {
    pub(super) flags: Vec<String>,
    /// The blocks that the flags give access to.
    pub(super) blocks: BTreeSet<Block>,
    /// Whether the flags are a legitimate reason to refuse a plan.
    pub(super) may_refuse: bool,
    /// Whether the flags name clients, and all of them are down.
    pub(super) are_clients_down: bool,
    /// The highest block of the clients that answer.
    pub(super) highest_client_block: Option<Block>,
    clients: Vec<Client>,
}

impl HeadFlags {
    pub(super) fn generate(world: &mut World) -> HeadFlags {
        let mut flags = HeadFlags::default();
        let present = world.present();
        // A head from the operator may be refused for dropping a block whose commit was cut short.
        let has_pending_block = present.disks.iter().any(|disk| {
            disk.head()
                .is_some_and(|head| head.number > present.head.number)
        });
        match world.choose("head from", HEAD_SOURCES) {
            HeadSource::Log => {}
            HeadSource::File => {
                if let (state, Some(head)) = choose_client_head(world) {
                    let file = world.write_block(head);
                    flags.flags.push(format!("--unsafe-head {file}"));
                    flags.blocks.insert(head);
                    flags.may_refuse = state != ClientState::Current || has_pending_block;
                }
            }
            HeadSource::OneClient => {
                if let (state, Some(head)) = choose_client_head(world) {
                    flags.add_client(world, "", Some(head));
                    flags.may_refuse = state != ClientState::Current || has_pending_block;
                }
            }
            HeadSource::AllClients => {
                let mut states = Vec::new();
                // The operator omits a server whose removal the leader has begun.
                let leader = present.disks.iter().max_by_key(|disk| disk.position());
                let (_, latest) = leader.and_then(Disk::members).unwrap();
                let voters = present.members.voters();
                for voter in voters.filter(|voter| latest.server(&voter.id).is_some()) {
                    let (state, head) = choose_client_head(world);
                    flags.add_client(world, &format!("{}=", voter.id), head);
                    states.push(state);
                }
                flags.are_clients_down = states.iter().all(|state| *state == ClientState::Down);
                flags.may_refuse = states.contains(&ClientState::Forked)
                    || states.contains(&ClientState::Lagging)
                        && !states.contains(&ClientState::Current);
            }
        }
        flags
    }

    /// Starts a client, and passes its URL after `prefix`.
    pub(super) fn add_client(&mut self, world: &World, prefix: &str, head: Option<Block>) {
        let client = Client::start(&world.tree, head);
        let url = client.url();
        self.flags.push(format!("--execution-rpc {prefix}{url}"));
        if let Some(head) = head {
            self.blocks.extend(world.tree.branch(head));
        }
        self.highest_client_block = self.highest_client_block.max(head);
        self.clients.push(client);
    }
}

fn choose_client_head(world: &mut World) -> (ClientState, Option<Block>) {
    let branch = world.tree.branch(world.present().head);
    let mut head = world.any(&branch[1..branch.len().min(5)]);
    let state = world.choose("client", CLIENT_STATES);
    match state {
        ClientState::Current => head = branch[0],
        ClientState::Lagging => {}
        ClientState::Forked => {
            for _ in 0..=world.random.below(6) {
                head = world.tree.build_child(head);
            }
        }
        ClientState::Down => return (state, None),
    }
    world.trace.push(format!("at block {}", head.number));
    (state, Some(head))
}
