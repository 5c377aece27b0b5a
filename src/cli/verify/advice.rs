//! The advice of `verify` in words and commands.

use super::clusters::{restore_all, separate};
use super::place::{Known, Place, who};
use super::recovery::{
    catch_up_clients, finish_recovery, generate, give_addresses, give_head, newest_log, plan, recover_from,
    resolve_membership_change,
};
use super::rejoin::{add_again, add_again_elsewhere, add_or_save, begin_anew, named, not_a_member, unseen_steps};
use super::sound::{
    alone, check_running_cluster, in_order, mount, nothing, of_warnings, own_files, plan_from_here,
    restore_fault_tolerance,
};
use super::steps::{Step, WhatToDo, advice, only_if, run, step};
use super::trial::members_flags;
use crate::cli::text::{listed, path_word, word};
use crate::durable::parent;
use crate::report::{FindingId, Severity, flag_with_value, one_line};
use crate::state::Node;
use crate::state::dir::is_backup;
use crate::verify::{Advice, Cause, Lead, Prerequisite, Remediation, Report, Sequence, VolumeFault, is_named_after};

/// Returns what has to be done. If that takes something from a server, also returns the causes for
/// which the server itself may be healthy, such as an incomplete copy.
pub(super) fn read(report: &Report) -> (Remediation, Vec<Cause>) {
    let remediation = report.remediation();
    let causes = match remediation.advice {
        Advice::AddAgain { .. }
        | Advice::AddAgainElsewhere { .. }
        | Advice::AddAgainWith { .. }
        | Advice::AddOrSave { .. }
        | Advice::FinishRecovery { .. }
        | Advice::MoveAway { .. }
        | Advice::Recover { .. } => report.causes(),
        _ => Vec::new(),
    };
    (remediation, causes)
}

/// Renders the result of [`read`] as steps with commands.
pub(super) fn what_to_do(
    report: &Report,
    (remediation, causes): &(Remediation, Vec<Cause>),
    known: &Known<'_>,
) -> WhatToDo {
    let members = report.members().map(|at| at.configuration).unwrap_or_default();
    let place = Place { report, known, dirs: known.dirs, nodes: &report.nodes, members: &members };
    let WhatToDo { mut situation, steps: repair } = say(&remediation.advice, place);

    let mut steps = Vec::new();
    if report.outlook.has_volume_fault(FindingId::CopyNotWritable, VolumeFault::Full) {
        situation.insert_str(0, "the volume is FULL. Apart from that, ");
        steps.extend(only_if("op-conductor runs on this volume", [step("Make room on it, or make it larger.")]));
    }
    steps.extend(causes.iter().map(cause));
    for prerequisite in &remediation.prerequisites {
        steps.extend(match prerequisite {
            Prerequisite::FixVolume => fix_volumes(report),
            Prerequisite::FixPermissions => own_files(place),
            Prerequisite::ChangeRelease { readers } => vec![step(format!("Use op-conductor {readers} from now on."))],
            Prerequisite::MoveAway { servers } => servers.iter().map(|id| move_non_member(id, place)).collect(),
            Prerequisite::CatchUpClients { head } => catch_up_clients(*head, place),
        });
    }
    steps.extend(repair);
    if !remediation.unresolved.is_empty() {
        let codes = remediation.unresolved.join(", ");
        steps.push(step(format!("Run `verify` again, because these steps may not fix {codes}.")));
    }
    advice(situation, steps)
}

fn move_non_member(id: &str, place: Place<'_>) -> Step {
    run(format!("Stop {}, which is not a member, and move its directory away.", one_line(id)), place.move_away(id))
}

/// Returns the steps for volumes on which op-conductor cannot write.
fn fix_volumes(report: &Report) -> Vec<Step> {
    let mut steps = Vec::new();
    if report.outlook.has_volume_fault(FindingId::VolumeFullOrReadOnly, VolumeFault::ReadOnly) {
        steps.push(step("Mount the volume for writing."));
    }
    if steps.is_empty() || report.outlook.has_volume_fault(FindingId::VolumeFullOrReadOnly, VolumeFault::Full) {
        steps.push(step("Make room on this volume before the start, or make it larger."));
    }
    steps
}

fn say(it: &Advice, place: Place<'_>) -> WhatToDo {
    let report = place.report;
    // A command for each server, and the next look; {} is their ids.
    let each = |servers: &[String], situation: &str, text: &str, command: &dyn Fn(&str) -> String| {
        let steps = servers.iter().map(|id| run(text.replace("{}", &one_line(id)), command(id)));
        advice(situation.replace("{}", &listed(servers)), steps.chain([place.look_again()]))
    };
    let cannot_start = |steps: Vec<Step>| {
        advice("the state is intact, but op-conductor can't start here.", steps.into_iter().chain([place.look_again()]))
    };
    match it {
        Advice::Nothing { newest, unseen } => nothing(newest.as_ref(), unseen, place),
        Advice::ReadWarnings { first, rest, removed, strangers, copied, unseen } => {
            let mut steps: Vec<Step> = strangers.iter().flat_map(|id| not_a_member(id, unseen, place)).collect();
            let text = |id| format!("The cluster has removed {id}. Don't start it on this directory; move it away.");
            steps.extend(removed.iter().map(|id| run(text(id), place.move_away(id))));
            // Its log may be all that is left.
            if removed.len() == place.nodes.len() && !removed.is_empty() {
                let others: Vec<String> = place.members.voters().map(|voter| voter.id.clone()).collect();
                let lost = || recover_from(&[], place.recovery_head(), place).unwrap_or_default();
                return advice("no error.", place.either(&others, steps, lost));
            }
            let text = |id| format!("If the directory of {id} was made from a copy, add it again with an empty one.");
            steps.extend(copied.iter().map(|id| step(text(id))));
            steps.extend(restore_fault_tolerance(place));
            steps.extend([of_warnings(place), in_order(first, rest, !unseen.servers.is_empty(), place)].concat());
            let begin = "If the chain runs on another sequencer, move it here with `handover`. If it stands still, `explain 'no unsafe head'` has the calls that start it.";
            steps
                .extend((!report.nodes.is_empty() && report.outlook.sequence == Sequence::NoHead).then(|| step(begin)));
            let read = if report.is_urgent() { "Read the warnings." } else { "Nothing urgent; read the warnings." };
            steps.extend(steps.is_empty().then(|| step(read)));
            advice("no error.", steps).then(unseen_steps(unseen, strangers, place))
        }
        Advice::Alone { server, others, has_warnings } => alone(server, others, *has_warnings, place),
        Advice::LookAtOthers { absent } => {
            let text = "For the whole cluster, bring the directories of {} here too, or verify each there.";
            let look = step(text.replace("{}", &listed(absent)));
            advice("no error was found, but fewer than a quorum were checked.", [look])
                .then(plan_from_here(absent, place))
        }
        Advice::Open { servers } => {
            let text = format!("Run this again as a user who may read all files of {}, such as root.", listed(servers));
            let disk = "If the disk fails, copy what can still be read, and verify the copy.";
            advice("not all files could be read.", [step(text), step(disk)])
        }
        Advice::Mount { servers } => mount(servers, place),
        Advice::Elsewhere { servers } => {
            let text = "Change nothing in these directories, and start only the op-conductor that wrote them. Whether they are sound, only that one can tell.";
            advice(format!("raft's log of {} is in another store.", listed(servers)), [step(text)])
        }
        Advice::Settle { by_any } => {
            let text = "Run the interrupted command again; or this one, which finishes the replacement first.";
            let command = format!("op-conductor-init compact --in-place --state-dir {}", place.word());
            let again = "Run the interrupted command again, with the same flags: it finishes the replacement first.";
            let first = if *by_any { run(text, command) } else { step(again) };
            advice("finish the interrupted replacement first.", [first, place.look_again()])
        }
        Advice::MoveAway { servers } => {
            let situation = "only {} can't be used, and no member has this id.";
            each(servers, situation, "Move the directory of {} away.", &|id| place.move_away(id))
        }
        Advice::Shorten { servers } => {
            let compact = |id: &str| format!("op-conductor-init compact --in-place --state-dir {}", place.of(id));
            let situation = "the files of {} are too long for the system; their state stays.";
            each(servers, situation, "Stop {}, and make its files as long as their content.", &compact)
        }
        Advice::Exchange { servers } => {
            let names = "mv raft-log.db x && mv raft-stable.db raft-log.db && mv x raft-stable.db";
            let text = "Stop {}, and swap the names of its two databases.";
            each(servers, "the two databases of {} are swapped.", text, &|id| {
                format!("(cd {} && {names})", place.of(id))
            })
        }
        Advice::Mend { finding, servers } if *finding == FindingId::NestedDirectory.code() => {
            let clear = |id: &str| {
                crate::cli::shell::clear(&place.path_of(id)).map(|command| command + " && ").unwrap_or_default()
            };
            let up = |id: &str| format!("{}mv {1}/{2}/* {1} && rmdir {1}/{2}", clear(id), place.of(id), word(id));
            each(servers, "the state of {} is one level too deep.", "Stop {}, and move its state up.", &up)
        }
        Advice::Mend { finding, servers } if *finding == FindingId::ServerIdMismatch.code() => {
            let situation = "op-conductor runs under an id that isn't its state's: {}.";
            let mut said =
                each(servers, situation, "Then move the empty directory of {} away.", &|id| place.move_away(id));
            let hints =
                report.findings.iter().filter(|it| it.is(FindingId::ServerIdMismatch)).filter_map(|it| it.hint.clone());
            said.steps.splice(0..0, hints.map(step));
            said
        }
        Advice::Mend { servers, .. } => {
            let away = |id: &str| format!("mv {0}/snapshots {0}/.snapshots-old", place.of(id));
            each(
                servers,
                "the snapshots of {} are of an earlier cluster.",
                "Stop {}, and move its snapshots away.",
                &away,
            )
        }
        Advice::Generate { servers, leader, has_head } => {
            let head = if *has_head { " --execution-rpc URL" } else { "" };
            let command = generate(&format!("--force {}{head}", members_flags(servers, leader)), place);
            let step = run("Generate all servers again, with one call:", command);
            advice("a quorum of this state never ran, so nothing can be lost.", [step])
        }
        Advice::AddAgain { servers, sound, quorum, shared } => {
            let (are, quorum_is) = (who(sound, "is", "are"), if *quorum == 1 { "is" } else { "are" });
            let ids = listed(&servers.iter().map(|server| &server.id).collect::<Vec<_>>());
            let steps = add_again(&named(servers), sound, shared, place);
            advice(format!("{are} intact, and {quorum} {quorum_is} a quorum: add {ids} again."), steps)
        }
        Advice::AddAgainElsewhere { servers, absent, damaged } => {
            add_again_elsewhere(servers, (absent, &[]), damaged, place)
        }
        Advice::AddAgainWith { servers, absent, sound, damaged } => {
            add_again_elsewhere(servers, (absent, sound), damaged, place)
        }
        Advice::AddOrSave { servers, damaged, may_be_new } => add_or_save(servers, damaged, *may_be_new, place),
        Advice::RestoreAll { some, others } => restore_all(some, others, place),
        Advice::BackUpAgain => {
            let backup = place.dirs.iter().flat_map(|dir| [dir.as_path(), parent(dir)]).find(|dir| is_backup(dir));
            let backup = backup.map_or_else(|| "DIR".to_owned(), path_word);
            let see = run("See which of its files were changed.", format!("op-conductor-init backups verify {backup}"));
            let again = step("Make another backup, and don't restore this one while you have a better one.");
            advice("this backup is damaged, which says nothing of its servers.", [see, again])
        }
        Advice::NameById { directories, members } => name_by_id(directories, members, place),
        Advice::Separate { strangers, .. } => separate(strangers, place),
        Advice::FinishRecovery { recovered, others } => finish_recovery(recovered, others, place),
        Advice::ApplyPlan { servers, outside } => apply_plan(servers, outside, place),
        Advice::DropPlan { servers } => {
            let text = "Don't apply the plan to any server. Look again without it: the answer says what to do about those that have its state.";
            let situation = "{} went on after the plan was made, which lacks what was confirmed since.";
            advice(situation.replace("{}", &listed(servers)), [run(text, place.verify(""))])
        }
        Advice::Recover { readable, broken, absent, newest, may_run_elsewhere, damaged, rolled_back } => {
            let newest = newest.as_ref().map(|id| newest_log(id, readable, broken, place));
            let missing = [absent, broken, rolled_back].map(Vec::as_slice).concat();
            recover(newest, &missing, may_run_elsewhere.then_some(absent), damaged, place)
        }
        Advice::GiveAddresses { members, by_leader, absent, .. } => give_addresses(members, *by_leader, absent, place),
        Advice::GiveHead { stored, may_catch_up, absent } => give_head(*stored, *may_catch_up, absent, place),
        Advice::Prepare => cannot_start(own_files(place)),
        Advice::MakeRoom => cannot_start(fix_volumes(report)),
        Advice::ResolveMembershipChange { index, server, awaited, cut_from } => {
            resolve_membership_change(*index, server, awaited, cut_from, place)
        }
        Advice::CheckRunningCluster { server, leftovers } => check_running_cluster(server, leftovers, place),
        Advice::OtherRelease { readers } => {
            let text = format!("Run op-conductor {readers} on this state. Nothing else needs to change.");
            advice("the state is intact, but this release can't read its heads.", [step(text)])
        }
        Advice::Compare => {
            let text = "Correct the file that was compared, or change the members on the leader, as the findings say.";
            let command = plan(&place.inputs(), " --members FILE");
            let moved = report.findings.iter().find(|it| it.is(FindingId::UnexpectedAddress));
            let moved = moved.map(|_| run("Stop all, and give them the members of that file.", command));
            let moved = only_if("the addresses have changed, and no server leads", moved);
            advice("the state is intact, but differs from what was expected.", [step(text)].into_iter().chain(moved))
        }
    }
}

/// `newest` says who has the newest log. Better disks of the `missing` may be somewhere, and those `elsewhere` may run.
fn recover(
    newest: Option<String>,
    missing: &[String],
    elsewhere: Option<&[String]>,
    damaged: &[String],
    place: Place<'_>,
) -> WhatToDo {
    let look = format!(
        "Look for newer or undamaged disks of {}, bring them here, and verify again: entries that only they have are lost without them. If there are none, go on.",
        listed(missing)
    );
    let look = Vec::from_iter((!missing.is_empty()).then(|| step(look)));
    let stop = step("Stop every op-conductor. Change nothing in these directories.");
    let recovery =
        || recover_from(damaged, place.recovery_head(), place).map(|steps| [vec![stop], look.clone(), steps].concat());
    let steps = || recovery().unwrap_or_else(|| [look.clone(), begin_anew(place)].concat());
    let newest = newest.map_or_else(String::new, |newest| format!("; {newest}"));
    let of_those = if damaged.is_empty() || newest.is_empty() { "" } else { " that can be read" };
    match elsewhere {
        Some(others) => {
            let steps = place.either(others, vec![step("There is nothing to recover.")], steps);
            advice(format!("fewer than a quorum are here{newest}{of_those}."), steps)
        }
        None => {
            let mut situation = format!("no quorum is intact here{newest}{of_those}: recover the cluster.");
            if matches!(place.report.outlook.lead, Lead::One(_)) {
                situation += " Do not start these servers before that, because they can elect a leader.";
            }
            advice(situation, steps())
        }
    }
}

/// The first step when a copy may be at fault, and not a server.
fn cause(cause: &Cause) -> Step {
    let text = match cause {
        Cause::CopiedAsText { .. } => {
            "The databases of {} were copied as text. Copy them again in binary mode, and verify that: the originals are sound. What follows is only for when there are none."
        }
        Cause::TextInstead { .. } => {
            "Texts are in the place of databases of {}: NODE-020 above says what they are, and how to get the databases. Bring those, and look again. What follows is only for when there are none."
        }
        Cause::CopiedInPart { .. } => {
            "Something of {} is missing here. Was it not copied or unpacked, or is it on a volume that isn't mounted? Then bring it here, and look again. What follows is for when it is lost."
        }
        Cause::CopiedWhileRunning { .. } => {
            "Are the directories of {} copies that were made while the servers ran, or at different moments? Then these may be sound: change nothing there, copy again with `op-conductor-init backup`, which may be done while they run, and verify that. What follows is for the servers' own directories."
        }
        Cause::WrittenByOthers { .. } => {
            "Entries in the middle of the log of {} differ, and those after them are equal again: another leader can have sent them. Does another cluster have a member at the address of {}? Then remove that one on its leader, or give {} another address, before what follows."
        }
        Cause::OlderThanSnapshots { .. } => {
            "The databases of {} are older than their snapshots: an older copy was put over them, or they weren't copied. What came after the snapshots is gone, so first compare the head with an execution client: this call with --execution-rpc URL."
        }
        Cause::OfOtherChain { .. } => {
            "Are the directories of {} copies from another chain or site? Then bring those of this one, and look again. What follows is for when they are the servers' own."
        }
        Cause::RunElsewhere { .. } => {
            "Does the state of {} run on other machines? Then what is here are unused copies: move them away, and look again. What follows is for when it ran here."
        }
    };
    step(text.replace("{}", &listed(cause.servers())))
}

/// For directories that were copied under other names than their servers' ids.
fn name_by_id(directories: &[String], members: &[String], place: Place<'_>) -> WhatToDo {
    let member_of = |name: &str| members.iter().filter(|id| is_named_after(name, id)).collect::<Vec<_>>();
    let last = |id: &String| place.node(id).map(|node| (node.last().1, node.last().0));
    let name = |directory: &String| {
        let (named, shown) = (member_of(directory), one_line(directory));
        let is_better = |other: &&String| (last(other), *other) > (last(directory), directory);
        let newer = directories.iter().filter(is_better).find(|other| named.len() == 1 && member_of(other) == named);
        if let Some(newer) = newer.map(|newer| one_line(newer)) {
            let text = format!("{shown} is not a member, and {newer} is the newer copy, or as new: leave {shown}.");
            return vec![step(text)];
        }
        let (of, id) =
            if let [only] = named[..] { (&**only, &**only) } else { ("a member, and not being added", "ID") };
        let rename = run("Give it the name of that, and verify it again.", place.rename(directory, id));
        only_if(&format!("{shown}, which is not a member, is a copy of {of}"), [rename])
    };
    let copies = who(directories, "may be a copy", "may be copies");
    // The only directory that was named is gone by then.
    let steps = directories.iter().flat_map(name).chain(place.only().is_none().then(|| place.look_again()));
    advice(format!("there is no directory of {}, and {copies}.", listed(members)), steps)
}

/// Brings the servers that don't have a plan's state to it, and keeps those away that it doesn't have.
fn apply_plan(servers: &[String], outside: &[String], place: Place<'_>) -> WhatToDo {
    let (plan, dir) = (place.known.expected.map_or_else(|| "plan.json".to_owned(), path_word), place.word());
    let apply = |id: &String| {
        let command = format!(
            "op-conductor-init recover apply {plan} --state-dir {dir} {}",
            flag_with_value("--only", &word(id))
        );
        // The plan was made from another directory than a broken one, or another server's.
        let is_other =
            |node: &Node| node.is_recovered() || node.findings.iter().any(|it| it.severity == Severity::Error);
        let away = if place.node(id).is_some_and(is_other) { place.move_away(id) + " && " } else { String::new() };
        run(format!("Stop {id}, and apply the plan to it."), away + &command)
    };
    let leave = |id: &String| run(format!("Don't start {id}. Move its directory away."), place.move_away(id));
    let refused = step("If that is refused because a server ran again, make a new plan for all servers.");
    let steps = servers.iter().map(apply).chain((!servers.is_empty()).then_some(refused));
    let situation = match servers {
        [] => format!("the plan has no server {}.", listed(outside)),
        _ => format!("{} have the state of the plan yet.", who(servers, "doesn't", "don't")),
    };
    advice(situation, steps.chain(outside.iter().map(leave)))
}
