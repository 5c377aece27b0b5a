//! The operator recovers the cluster from whatever has survived.

use std::collections::BTreeSet;
use std::sync::Arc;

use op_conductor_init::raft::Server;

use super::recovery_inputs::{HeadFlags, INTACT_ORIGINS, Input, ORIGINS, Origin, classify_inputs};
use crate::stored_state::chain::Block;
use crate::stored_state::disk::Disk;
use crate::stored_state::host::{Outcome, items, text};
use crate::stored_state::promise::Evidence;
use crate::stored_state::world::World;

/// The findings with which a plan says that it discards blocks.
const LOSS_IDS: [&str; 2] = ["RECOVER-003", "RECOVER-016"];
/// The output directory of the `salvage` commands that `verify` prints.
const SALVAGE_DIR: &str = "salvaged-state";

#[derive(Debug, Clone, Copy)]
enum FollowUp {
    Apply,
    OtherSpelling,
    Collect,
}

const FOLLOW_UPS: &[(FollowUp, usize)] = &[
    (FollowUp::Apply, 1),
    (FollowUp::OtherSpelling, 1),
    (FollowUp::Collect, 1),
];

/// Plans a recovery from random inputs, and then applies it or plans it in another way.
pub(super) fn recover(world: &mut World) {
    // With only a few origins in each disaster, a quorum of one origin is not rare.
    let mut origins = ORIGINS.to_vec();
    world.shuffle(&mut origins);
    origins.truncate(2 + world.random.index(ORIGINS.len() - 1));
    if world.random.one_in(5) {
        origins = INTACT_ORIGINS.to_vec();
    }
    let mut inputs = Vec::new();
    for disk in &world.present().disks {
        if world.inject("lost server", 6) {
            continue;
        }
        let has_second_input =
            origins != INTACT_ORIGINS && world.inject("two inputs of a server", 4);
        for _ in 0..=usize::from(has_second_input) {
            let origin = world.choose("input", &origins);
            inputs.extend(Input::new(world, disk, origin));
        }
    }
    if inputs.is_empty() {
        return;
    }
    world.shuffle(&mut inputs);
    world.maybe_lose_file_times(".");
    let mut head = HeadFlags::generate(world);

    let command = plan_command(&inputs, &head);
    let outcome = world.run(&command);
    check_plan(world, &outcome, &inputs, &head);
    if origins == INTACT_ORIGINS
        && world.present().have_all_run()
        && has_quorum(&inputs, Evidence::Unproven)
        && !head.may_refuse
    {
        let rule = "recover: an intact quorum needs no --allow";
        world.check(rule, outcome.needs_no_override(head.are_clients_down));
    }

    match world.choose("after the plan", FOLLOW_UPS) {
        FollowUp::Apply => apply(world, &command, &outcome),
        FollowUp::OtherSpelling => {
            inputs.reverse();
            head.flags.reverse();
            inputs[0].path = world.host.path_through_link(&inputs[0].path);
            let other = world.run(&plan_command(&inputs, &head));
            world.check(
                "recover: the order and spelling of the inputs do not matter",
                verdict(&other) == verdict(&outcome) && other.refused_by() == outcome.refused_by(),
            );
        }
        FollowUp::Collect => {
            for input in &mut inputs {
                let file = world.host.new_name("collected") + ".json";
                let collect = format!("recover collect {} --output {file}", input.path);
                if input.origin != Origin::Backup && world.run(&collect).is_success() {
                    input.path = file;
                    // The file is a summary, which need not have more than the highest block.
                    input.blocks = input.blocks.pop_last().into_iter().collect();
                }
            }
            let other = world.run(&plan_command(&inputs, &head));
            check_plan(world, &other, &inputs, &head);
            if has_conflicting_entries(&inputs) {
                return;
            }
            world.check(
                "recover: directories and their collect files give the same verdict",
                other.status == outcome.status
                    && (!outcome.is_success() || planned_head(&other) == planned_head(&outcome)),
            );
        }
    }
}

/// Destroys parts of the cluster, and plans the recovery that `verify` prints, if any.
pub(super) fn follow_verify(world: &mut World) {
    let present = world.present();
    let mut inputs = Vec::new();
    for own in &present.disks {
        if !inputs.is_empty() && world.inject("lost server", 5) {
            continue;
        }
        let origins = [
            (Origin::Original, 2),
            (Origin::Corrupt, 3),
            (Origin::OldCopy, 2),
        ];
        let origin = world.choose("input", &origins);
        inputs.extend(Input::new(world, own, origin));
    }
    let dir = world.host.path("survivors");
    std::fs::create_dir(&dir).unwrap();
    for input in &inputs {
        std::fs::rename(world.host.path(&input.path), dir.join(&input.disk.id)).unwrap();
    }

    let report = world.run("verify survivors");
    for step in items(&report.json["what_to_do"]["steps"]) {
        let command = text(&step["command"]).trim_start_matches("op-conductor-init ");
        if command.starts_with("salvage ") {
            world.run(command);
        }
        if !command.starts_with("recover plan ") {
            continue;
        }
        let command = fill_in_addresses(world, command, &inputs);
        // The operator fills in the URLs of the execution clients.
        let mut head = HeadFlags::default();
        let mut arguments = Vec::new();
        let mut words = command.split_whitespace();
        while let Some(word) = words.next() {
            if word == "--execution-rpc" {
                let value = words.next().unwrap();
                let prefix = &value[..value.find('=').map_or(0, |position| position + 1)];
                head.add_client(world, prefix, Some(present.head));
            } else {
                arguments.push(word);
            }
        }
        arguments.extend(head.flags.iter().map(String::as_str));
        let command = arguments.join(" ");
        let mut outcome = world.run(&command);
        // Exemption: `verify` cannot know that the newest log will lack its configuration after the
        // salvage. The operator then lists the members, as the hint says.
        if planned_head(&outcome).is_none() && newest_salvaged_log_lacks_members(world, &inputs) {
            world.count("situation: a salvaged log lacks the members".to_owned(), 1);
            let rule = "recover: a log without members leads to a request for them";
            world.check(rule, outcome.stderr.contains("--nodes"));
            outcome = world.run(&format!("{command} {}", present.exact_member_flags()));
        }
        let rule = "verify: the recovery that it prints can be planned";
        world.check(rule, planned_head(&outcome).is_some());
        return check_plan(world, &outcome, &inputs, &head);
    }
}

/// Returns `command` with the current address of each member for which `verify` must ask.
///
/// Exemption: if servers from two runs of `generate` voted for different candidates in one term,
/// `verify` cannot rule out swapped addresses, and prints `ID=HOST:PORT`. It does the same if no
/// input shows that a new member was reached at its address. A placeholder that it prints for any other
/// reason is left unfilled, so that the command and the test fail.
fn fill_in_addresses(world: &mut World, command: &str, inputs: &[Input]) -> String {
    let mut command = command.to_owned();
    let members = world.present().members.servers;
    let is_mixed = mixes_generations(inputs);
    for member in &members {
        let placeholder = format!("{}=HOST:PORT", member.id);
        let is_doubtful = (is_mixed && is_candidate_of_other_generation(member, &members, inputs))
            || may_be_unreached(member, inputs);
        if command.contains(&placeholder) && is_doubtful {
            world.count("situation: verify asks for an address".to_owned(), 1);
            command = command.replace(&placeholder, &format!("{}={}", member.id, member.address));
        }
    }
    command
}

/// Returns whether a log ends with the addition of `member`, whose own input is empty or corrupt.
fn may_be_unreached(member: &Server, inputs: &[Input]) -> bool {
    let own = inputs.iter().find(|input| input.disk.id == member.id);
    own.is_some_and(|own| own.disk.last_index() == 0 || own.origin == Origin::Corrupt)
        && inputs
            .iter()
            .any(|input| input.disk.ends_with_addition_of(&member.id))
}

/// Returns whether `inputs` come from more than one generation.
fn mixes_generations(inputs: &[Input]) -> bool {
    inputs
        .windows(2)
        .any(|pair| pair[0].generation != pair[1].generation)
}

/// Returns whether `member` has received a vote although it was no candidate, in a term that two
/// generations share. In such a term, a candidate seems to have voted for another server.
fn is_candidate_of_other_generation(
    member: &Server,
    members: &[Arc<Server>],
    inputs: &[Input],
) -> bool {
    inputs.iter().any(|input| {
        let term = input.disk.vote_term();
        let is_shared_term = members.iter().any(|server| {
            has_received_vote(server, term, inputs)
                && has_voted_for_itself(server, term, inputs) == Some(false)
        });
        is_shared_term
            && input.disk.has_voted_for(&member.address)
            && has_voted_for_itself(member, term, inputs) != Some(true)
    })
}

/// Returns whether one of `inputs` has voted for `server` in `term`.
fn has_received_vote(server: &Server, term: u64, inputs: &[Input]) -> bool {
    let mut disks = inputs.iter().map(|input| &input.disk);
    disks.any(|disk| disk.vote_term() == term && disk.has_voted_for(&server.address))
}

/// Returns whether `server` has voted for itself in `term`, or `None` if no input has its vote of that
/// term.
fn has_voted_for_itself(server: &Server, term: u64, inputs: &[Input]) -> Option<bool> {
    let mut disks = inputs.iter().map(|input| &input.disk);
    let own = disks.find(|disk| disk.id == server.id && disk.vote_term() == term)?;
    Some(own.has_voted_for(&server.address))
}

/// Returns whether a salvaged log without a configuration is newer than all other logs.
fn newest_salvaged_log_lacks_members(world: &World, inputs: &[Input]) -> bool {
    let mut newest_without_members = None;
    let mut newest_other = None;
    for input in inputs {
        let salvaged = Disk::read(&world.host.path(SALVAGE_DIR).join(&input.disk.id));
        let position = Some(salvaged.as_ref().unwrap_or(&input.disk).position());
        if salvaged.is_some_and(|disk| disk.members().is_none()) {
            newest_without_members = newest_without_members.max(position);
        } else {
            newest_other = newest_other.max(position);
        }
    }
    newest_without_members > newest_other
}

/// Returns whether two inputs may differ in an entry of the same index and term.
///
/// Exemption: `collect` files may then pass, because they lack the bytes of the entries.
fn has_conflicting_entries(inputs: &[Input]) -> bool {
    inputs.iter().any(|input| {
        input.has_altered_entry
            || input.origin == Origin::OtherCluster
            || inputs
                .iter()
                .any(|other| input.disk.conflicts_with(&other.disk))
    })
}

fn plan_command(inputs: &[Input], head: &HeadFlags) -> String {
    let paths: Vec<&str> = inputs.iter().map(|input| &*input.path).collect();
    format!("recover plan {} {}", paths.join(" "), head.flags.join(" "))
}

pub(crate) fn planned_head(outcome: &Outcome) -> Option<Block> {
    Block::from_json(&outcome.json["plan"]["head"])
}

fn verdict(outcome: &Outcome) -> (Option<i32>, Option<Block>) {
    (outcome.status, planned_head(outcome))
}

/// Returns whether the servers with at least `evidence` could elect the one with the most
/// up-to-date log.
fn has_quorum(inputs: &[Input], evidence: Evidence) -> bool {
    let disks = inputs.iter().map(|input| &input.disk);
    let candidate = disks.max_by_key(|disk| disk.position());
    candidate
        .and_then(Disk::members)
        .is_some_and(|(_, members)| classify_inputs(inputs).is_quorum(&members, evidence))
}

/// Checks the safety of a plan. A refused plan is checked too, because `--allow` would accept it
/// with no more than the findings that it has.
fn check_plan(world: &mut World, outcome: &Outcome, inputs: &[Input], head: &HeadFlags) {
    let Some(planned) = planned_head(outcome) else {
        world.check(
            "recover: a refusal names the way forward",
            outcome.has_hint(),
        );
        return;
    };
    world.trace.push(format!("plans block {}", planned.number));
    let risks = outcome.risks();
    let admits_loss = LOSS_IDS.iter().any(|id| risks.contains(id));

    let acknowledged = world.present().head;
    let mut seen = head.blocks.clone();
    seen.extend(inputs.iter().flat_map(|input| &input.blocks));
    if let Some(lost) = world.tree.provable_loss(acknowledged, &seen, planned) {
        world.trace.push(format!("loses block {}", lost.number));
        let rule = "recover: discarding an acknowledged block needs --allow";
        if world.check(rule, admits_loss) {
            // The program may also find a higher block in the corrupt part of a log. `salvage` keeps
            // a block with a wrong hash.
            let corrupt = inputs
                .iter()
                .filter(|input| matches!(input.origin, Origin::Corrupt | Origin::Salvaged));
            seen.extend(corrupt.flat_map(|input| input.disk.blocks()));
            let named = seen.iter().filter(|block| block.number >= lost.number);
            world.check(
                "recover: the refusal names the highest discarded block",
                outcome.names_any(&LOSS_IDS, named),
            );
        }
    }

    let plan_inputs = classify_inputs(inputs);
    world.check_evidence(outcome, &plan_inputs);
    if head.are_clients_down {
        world.check_clients_down(outcome);
    }
    world.check_witness(outcome, &plan_inputs, head.highest_client_block);

    // Exemption: the promise is about Raft's head, so it does not hold if the operator has chosen
    // another head or has accepted a loss.
    let is_about_raft_head = !admits_loss && !head.may_refuse;
    let is_witnessed = outcome.has_promise() && head.blocks.contains(&acknowledged);
    if outcome.trusts_inputs()
        && is_about_raft_head
        && (is_witnessed || !may_rest_on_plain_copy(world, inputs))
    {
        world.check(
            "recover: the promise that no committed entry can be lost is true",
            world.tree.branch(planned).contains(&acknowledged),
        );
    }
}

/// Returns whether an input looks like a server's own disk although it is not, and the true disks
/// alone are not a quorum.
///
/// Exemption: without a current client, the plan may then trust its inputs wrongly. A plain copy, or
/// the disk of another cluster with the same ids, has blocks of its own, and is detected only if
/// another input or a client contradicts it.
fn may_rest_on_plain_copy(world: &World, inputs: &[Input]) -> bool {
    let mut own_ids = Vec::new();
    let mut has_plain_copy = false;
    for input in inputs {
        match input.origin {
            Origin::Original | Origin::RestoredAndRun => own_ids.push(input.disk.id.clone()),
            Origin::OldCopy | Origin::OtherCluster => has_plain_copy = true,
            _ => {}
        }
    }
    has_plain_copy && !world.present().is_quorum(&own_ids)
}

/// Accepts the risks of a plan, and applies it.
fn apply(world: &mut World, command: &str, preview: &Outcome) {
    let Some(planned) = planned_head(preview) else {
        return;
    };
    let allow = preview.allow_flag();
    let accepted = world.run(&format!("{command} {allow} --output plan.json"));
    let rule = "recover: --allow accepts the plan that was shown";
    if !world.check(rule, verdict(&accepted) == (Some(0), Some(planned))) {
        return;
    }
    let applied = world.run("recover apply plan.json --output-dir recovered");
    let mut heads = BTreeSet::new();
    for member in items(&accepted.json["plan"]["members"]) {
        let disk = Disk::read(&world.host.path("recovered").join(text(&member["id"])));
        heads.insert(disk.and_then(|disk| disk.head()));
    }
    world.check(
        "recover: every member gets the planned head",
        applied.is_success() && heads == BTreeSet::from([Some(planned)]),
    );
}
