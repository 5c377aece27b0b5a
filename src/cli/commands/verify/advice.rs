//! The advice of `verify` in words and commands.

use super::clusters::{restore_all, separate};
use super::place::{Known, Place, joined, server_names, who};
use super::recovery::{
    catch_up_clients, finish_recovery, generate, give_addresses, give_head, newest_log, plan,
    recover_from, resolve_membership_change,
};
use super::rejoin::{
    add_again, add_again_elsewhere, add_or_save, begin_anew, named, not_a_member, unseen_steps,
};
use super::sound::{
    alone, check_running_cluster, in_order, mount, nothing, of_warnings, own_files, plan_from_here,
    read_warnings, restore_fault_tolerance,
};
use super::steps::{Step, WhatToDo, advice, only_if, run, step, step_from_hint};
use super::trial::members_flags;
use crate::cli::render::text::{path_word, word};
use crate::durable::parent;
use crate::report::{FindingId, Severity, flag_with_value, one_line};
use crate::state::Node;
use crate::state::dir::is_backup;
use crate::verify::{
    Advice, Cause, Lead, Prerequisite, Remediation, Report, Sequence, VolumeFault, is_named_after,
};

/// Returns what has to be done. If that takes something from a server, also returns the causes for
/// which the server itself may be healthy, such as an incomplete copy.
pub(crate) fn read(report: &Report) -> (Remediation, Vec<Cause>) {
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
pub(crate) fn what_to_do(
    report: &Report,
    (remediation, causes): &(Remediation, Vec<Cause>),
    known: &Known<'_>,
) -> WhatToDo {
    let members = report
        .members()
        .map(|at| at.configuration)
        .unwrap_or_default();
    let place = Place {
        report,
        known,
        dirs: known.dirs,
        nodes: &report.nodes,
        members: &members,
    };
    let WhatToDo {
        mut situation,
        steps: repair,
    } = say(&remediation.advice, place);

    let mut steps = Vec::new();
    if report
        .outlook
        .has_volume_fault(FindingId::CopyNotWritable, VolumeFault::Full)
    {
        situation.insert_str(0, "The volume is full. ");
        steps.extend(only_if(
            "op-conductor runs on this volume",
            [step("Free up space on the volume, or enlarge it.")],
        ));
    }
    steps.extend(causes.iter().map(cause));
    for prerequisite in &remediation.prerequisites {
        steps.extend(match prerequisite {
            Prerequisite::FixVolume => fix_volumes(report),
            Prerequisite::FixPermissions => own_files(place),
            Prerequisite::ChangeRelease { readers } => {
                vec![step(format!("Switch to op-conductor {readers}."))]
            }
            Prerequisite::MoveAway { servers } => servers
                .iter()
                .map(|id| move_non_member(id, place))
                .collect(),
            Prerequisite::CatchUpClients { head } => catch_up_clients(*head, place),
        });
    }
    steps.extend(repair);
    if !remediation.unresolved.is_empty() {
        let codes = remediation.unresolved.join(", ");
        steps.push(step(format!(
            "Run `verify` again, because these steps may not fix {codes}."
        )));
    }
    advice(situation, steps)
}

fn move_non_member(id: &str, place: Place<'_>) -> Step {
    run(
        format!(
            "Stop op-conductor on {}, which is not a member, and move its directory aside.",
            one_line(id)
        ),
        place.move_away(id),
    )
}

/// Returns the steps for volumes on which op-conductor cannot write.
fn fix_volumes(report: &Report) -> Vec<Step> {
    let mut steps = Vec::new();
    if report
        .outlook
        .has_volume_fault(FindingId::VolumeFullOrReadOnly, VolumeFault::ReadOnly)
    {
        steps.push(step("Mount the volume read-write."));
    }
    if steps.is_empty()
        || report
            .outlook
            .has_volume_fault(FindingId::VolumeFullOrReadOnly, VolumeFault::Full)
    {
        steps.push(step(
            "Free up space on the volume, or enlarge it, before you start op-conductor.",
        ));
    }
    steps
}

fn say(it: &Advice, place: Place<'_>) -> WhatToDo {
    let report = place.report;
    // A command for each server, and the next look; {} is their ids.
    let each =
        |servers: &[String], situation: &str, text: &str, command: &dyn Fn(&str) -> String| {
            let steps = servers
                .iter()
                .map(|id| run(text.replace("{}", &one_line(id)), command(id)));
            advice(
                situation.replace("{}", &joined(servers)),
                steps.chain([place.look_again()]),
            )
        };
    let cannot_start = |steps: Vec<Step>| {
        advice(
            "The state is intact, but op-conductor cannot start on this host.",
            steps.into_iter().chain([place.look_again()]),
        )
    };
    match it {
        Advice::Nothing { newest, unseen } => nothing(newest.as_ref(), unseen, place),
        Advice::ReadWarnings {
            first,
            rest,
            removed,
            strangers,
            copied,
            unseen,
        } => {
            let mut steps: Vec<Step> = strangers
                .iter()
                .flat_map(|id| not_a_member(id, unseen, place))
                .collect();
            let text = |id| {
                format!(
                    "Move the directory of server {id} aside, and do not start op-conductor on it, because the server was removed from the cluster."
                )
            };
            steps.extend(removed.iter().map(|id| run(text(id), place.move_away(id))));
            // Its log may be all that is left.
            if removed.len() == place.nodes.len() && !removed.is_empty() {
                let others: Vec<String> = place
                    .members
                    .voters()
                    .map(|voter| voter.id.clone())
                    .collect();
                let lost = || recover_from(&[], place.recovery_head(), place).unwrap_or_default();
                return advice(
                    "The state has no errors.",
                    place.either(&others, steps, lost),
                );
            }
            let text = |id| {
                format!(
                    "If the directory of {id} was copied from another server, remove {id} from the cluster and re-add it with an empty directory."
                )
            };
            steps.extend(copied.iter().map(|id| step(text(id))));
            steps.extend(restore_fault_tolerance(place));
            steps.extend(
                [
                    of_warnings(place),
                    in_order(first, rest, !unseen.servers.is_empty(), place),
                ]
                .concat(),
            );
            let begin = "If another sequencer is producing blocks for this chain, move sequencing to this cluster with `handover`. If the chain is halted, start the sequencer manually, as `explain 'no unsafe head'` describes.";
            steps.extend(
                (!report.nodes.is_empty() && report.outlook.sequence == Sequence::NoHead)
                    .then(|| step(begin)),
            );
            if steps.is_empty() {
                steps.push(read_warnings());
            }
            advice("The state has no errors.", steps).then(unseen_steps(unseen, strangers, place))
        }
        Advice::Alone {
            server,
            others,
            has_warnings,
        } => alone(server, others, *has_warnings, place),
        Advice::LookAtOthers { absent } => {
            let text = "To check the whole cluster, copy the state of {} to this host and verify all servers together, or run `verify` on each host.";
            let look = step(text.replace("{}", &joined(absent)));
            advice(
                "No errors were found, but the checked servers are fewer than a quorum.",
                [look],
            )
            .then(plan_from_here(absent, place))
        }
        Advice::Open { servers } => {
            let text = format!(
                "Run `verify` again as a user that can read all files of {}, such as root.",
                joined(servers)
            );
            let disk = "If the disk is failing, copy the files that are still readable, and verify the copy.";
            advice("Some files could not be read.", [step(text), step(disk)])
        }
        Advice::Mount { servers } => mount(servers, place),
        Advice::Elsewhere { servers } => {
            let text = "Do not change these directories. Start them only with the op-conductor build that wrote them, because only that build can read them.";
            advice(
                format!(
                    "The Raft log of {} is in a store that this tool does not support.",
                    server_names(servers)
                ),
                [step(text)],
            )
        }
        Advice::Settle { by_any } => {
            let text = "Run the interrupted command again, or run the following command. Both complete the replacement first.";
            let command = format!(
                "op-conductor-init compact --in-place --state-dir {}",
                place.word()
            );
            let again = "Run the interrupted command again, with the same flags. The command completes the replacement first.";
            let first = if *by_any {
                run(text, command)
            } else {
                step(again)
            };
            advice(
                "A command was interrupted while it was replacing the state.",
                [first, place.look_again()],
            )
        }
        Advice::MoveAway { servers } => {
            let situation = "The only errors are in directories that belong to no member: {}.";
            each(
                servers,
                situation,
                "Move the directory of {} aside.",
                &|id| place.move_away(id),
            )
        }
        Advice::Shorten { servers } => {
            let compact = |id: &str| {
                format!(
                    "op-conductor-init compact --in-place --state-dir {}",
                    place.of(id)
                )
            };
            let situation = "The database files of {} are too large to be memory-mapped, but their content is intact.";
            each(
                servers,
                situation,
                "Stop op-conductor on {}, and compact its databases.",
                &compact,
            )
        }
        Advice::Exchange { servers } => {
            let names = "mv raft-log.db x && mv raft-stable.db raft-log.db && mv x raft-stable.db";
            let text = "Stop op-conductor on {}, and swap the names of its two databases.";
            each(
                servers,
                "The files raft-log.db and raft-stable.db of {} are swapped.",
                text,
                &|id| format!("(cd {} && {names})", place.of(id)),
            )
        }
        Advice::Mend { finding, servers } if *finding == FindingId::NestedDirectory.code() => {
            let clear = |id: &str| {
                crate::cli::render::shell::clear(&place.path_of(id))
                    .map(|command| command + " && ")
                    .unwrap_or_default()
            };
            let up = |id: &str| {
                format!(
                    "{}mv {1}/{2}/* {1} && rmdir {1}/{2}",
                    clear(id),
                    place.of(id),
                    word(id)
                )
            };
            each(
                servers,
                "The state of {} is one directory level too deep.",
                "Stop op-conductor on {}, and move its state up one level.",
                &up,
            )
        }
        Advice::Mend { finding, servers } if *finding == FindingId::ServerIdMismatch.code() => {
            let situation =
                "op-conductor was started with a server id that does not match its state: {}.";
            let mut said = each(
                servers,
                situation,
                "Move the empty directory of {} aside.",
                &|id| place.move_away(id),
            );
            let hints = report
                .findings
                .iter()
                .filter(|it| it.is(FindingId::ServerIdMismatch))
                .filter_map(|finding| finding.hint.as_deref());
            said.steps.splice(0..0, hints.map(step_from_hint));
            said
        }
        Advice::Mend { servers, .. } => {
            let away = |id: &str| format!("mv {0}/snapshots {0}/.snapshots-old", place.of(id));
            each(
                servers,
                "The snapshots of {} belong to an earlier cluster.",
                "Stop op-conductor on {}, and move its snapshots aside.",
                &away,
            )
        }
        Advice::Generate {
            servers,
            leader,
            has_head,
        } => {
            let head = if *has_head {
                " --execution-rpc URL"
            } else {
                ""
            };
            let command = generate(
                &format!("--force {}{head}", members_flags(servers, leader)),
                place,
            );
            let step = run(
                "Generate the state of all servers again, with one command.",
                command,
            );
            advice(
                "No quorum has ever run on this state, so it can be replaced without losing data.",
                [step],
            )
        }
        Advice::AddAgain {
            servers,
            sound,
            shared,
            ..
        } => {
            let ids: Vec<&String> = servers.iter().map(|server| &server.id).collect();
            let intact = server_names(sound);
            let situation = format!(
                "The state of {intact} is intact, so remove and re-add {}.",
                server_names(&ids)
            );
            advice(situation, add_again(&named(servers), sound, shared, place))
        }
        Advice::AddAgainElsewhere {
            servers,
            absent,
            damaged,
        } => add_again_elsewhere(servers, (absent, &[]), damaged, place),
        Advice::AddAgainWith {
            servers,
            absent,
            sound,
            damaged,
        } => add_again_elsewhere(servers, (absent, sound), damaged, place),
        Advice::AddOrSave {
            servers,
            damaged,
            may_be_new,
        } => add_or_save(servers, damaged, *may_be_new, place),
        Advice::RestoreAll { some, others } => restore_all(some, others, place),
        Advice::BackUpAgain => {
            let backup = place
                .dirs
                .iter()
                .flat_map(|dir| [dir.as_path(), parent(dir)])
                .find(|dir| is_backup(dir));
            let backup = backup.map_or_else(|| "DIR".to_owned(), path_word);
            let see = run(
                "Find out which files of the backup have changed.",
                format!("op-conductor-init backups verify {backup}"),
            );
            let again =
                step("Create a new backup. Restore this backup only if you have no valid one.");
            advice(
                "This backup is corrupt. The servers that it was taken from may be healthy.",
                [see, again],
            )
        }
        Advice::NameById {
            directories,
            members,
        } => name_by_id(directories, members, place),
        Advice::Separate { strangers, .. } => separate(strangers, place),
        Advice::FinishRecovery { recovered, others } => finish_recovery(recovered, others, place),
        Advice::ApplyPlan { servers, outside } => apply_plan(servers, outside, place),
        Advice::DropPlan { servers } => {
            let text = "Do not apply the plan to any server. Run `verify` without --expect to get the steps for servers that already have the plan's state.";
            let situation = "The plan is outdated, because {} continued to run after it was created. The plan lacks the entries that were committed since.";
            advice(
                situation.replace("{}", &joined(servers)),
                [run(text, place.verify(""))],
            )
        }
        Advice::Recover {
            readable,
            broken,
            absent,
            newest,
            may_run_elsewhere,
            damaged,
            rolled_back,
        } => {
            let newest = newest
                .as_ref()
                .map(|id| newest_log(id, readable, broken, place));
            let missing = [absent, broken, rolled_back].map(Vec::as_slice).concat();
            recover(
                newest,
                &missing,
                may_run_elsewhere.then_some(absent),
                damaged,
                place,
            )
        }
        Advice::GiveAddresses {
            members,
            by_leader,
            absent,
            ..
        } => give_addresses(members, *by_leader, absent, place),
        Advice::GiveHead {
            stored,
            may_catch_up,
            absent,
        } => give_head(*stored, *may_catch_up, absent, place),
        Advice::Prepare => cannot_start(own_files(place)),
        Advice::MakeRoom => cannot_start(fix_volumes(report)),
        Advice::ResolveMembershipChange {
            index,
            server,
            awaited,
            cut_from,
        } => resolve_membership_change(*index, server, awaited, cut_from, place),
        Advice::CheckRunningCluster { server, leftovers } => {
            check_running_cluster(server, leftovers)
        }
        Advice::OtherRelease { readers } => {
            let text =
                format!("Run op-conductor {readers} on this state. No other change is needed.");
            advice(
                "The state is intact, but this op-conductor release cannot read its unsafe head.",
                [step(text)],
            )
        }
        Advice::Compare => {
            let text = "Correct the file given to --expect, or change the cluster membership on the leader to match that file.";
            let command = plan(&place.inputs(), " --members FILE");
            let moved = report
                .findings
                .iter()
                .find(|it| it.is(FindingId::UnexpectedAddress));
            let moved = moved.map(|_| run("Stop every op-conductor, and create a recovery plan with the expected members. Replace FILE with the file given to --expect.", command));
            let moved = only_if(
                "the addresses have changed, and the cluster has no leader",
                moved,
            );
            advice(
                "The state is intact, but does not match the file given to --expect.",
                [step(text)].into_iter().chain(moved),
            )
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
        "Look for newer or intact disks of {}, because they may have entries that no other server has. If you find any, copy their state to this host and run `verify` again. Otherwise, continue.",
        server_names(missing)
    );
    let look = Vec::from_iter((!missing.is_empty()).then(|| step(look)));
    let stop = step("Stop every op-conductor. Do not change the state directories.");
    let recovery = || {
        recover_from(damaged, place.recovery_head(), place)
            .map(|steps| [vec![stop], look.clone(), steps].concat())
    };
    let steps = || recovery().unwrap_or_else(|| [look.clone(), begin_anew(place)].concat());
    let newest = match newest {
        Some(newest) if damaged.is_empty() => format!(" {newest}."),
        Some(newest) => format!(" Of the readable servers, {newest}."),
        None => String::new(),
    };
    match elsewhere {
        Some(others) => {
            let steps = place.either(
                others,
                vec![step(
                    "Do not recover the cluster, because it still has a quorum.",
                )],
                steps,
            );
            advice(
                format!("The checked servers are fewer than a quorum.{newest}"),
                steps,
            )
        }
        None => {
            let mut situation = format!(
                "Fewer than a quorum of the servers are intact, so the cluster must be recovered.{newest}"
            );
            if matches!(place.report.outlook.lead, Lead::One(_)) {
                situation += " Do not start these servers before the recovery, because they can elect a leader.";
            }
            advice(situation, steps())
        }
    }
}

/// The first step when a copy may be at fault, and not a server.
fn cause(cause: &Cause) -> Step {
    let text = match cause {
        Cause::CopiedAsText { .. } => {
            "Copy the databases of {} again in binary mode, and verify the new copy. The files were copied in text mode, which does not harm the originals. Continue only if the originals are lost."
        }
        Cause::TextInstead { .. } => {
            "Get the real databases of {}, as NODE-020 describes, and run `verify` again. The checked files contain text instead. Continue only if the databases are lost."
        }
        Cause::CopiedInPart { .. } => {
            "Check whether the files of {} were copied and unpacked completely, and whether the volume is mounted. If not, fix that and run `verify` again. Continue only if the data is lost."
        }
        Cause::CopiedWhileRunning { .. } => {
            "If the state of {} was copied while the servers were running, or at different times, the servers may be healthy. In that case, copy it again with `op-conductor-init backup`, which is safe on running servers, and verify the backup. Continue only if you checked the original directories."
        }
        Cause::WrittenByOthers { .. } => {
            "Check whether another cluster has a member at the address of {}. If so, first remove that member from the other cluster, or give {} another address. Entries in the middle of the log differ, so another leader may have sent them."
        }
        Cause::OlderThanSnapshots { .. } => {
            "Run `verify` with --execution-rpc URL first, to compare the unsafe head with an execution client. The databases of {} are older than their snapshots, because they were overwritten or not copied, so all entries after the snapshots are missing."
        }
        Cause::OfOtherChain { .. } => {
            "If the state of {} was copied from another chain or site, replace it with the correct copy and run `verify` again. Continue only if you checked the original directories."
        }
        Cause::RunElsewhere { .. } => {
            "If op-conductor for {} runs on other hosts, the local directories are unused copies. In that case, move them aside and run `verify` again. Continue only if these servers ran on this host."
        }
    };
    step(text.replace("{}", &server_names(cause.servers())))
}

/// For directories that were copied under other names than their servers' ids.
fn name_by_id(directories: &[String], members: &[String], place: Place<'_>) -> WhatToDo {
    let member_of = |name: &str| {
        members
            .iter()
            .filter(|id| is_named_after(name, id))
            .collect::<Vec<_>>()
    };
    let last = |id: &String| place.node(id).map(|node| (node.last().1, node.last().0));
    let name = |directory: &String| {
        let (named, shown) = (member_of(directory), one_line(directory));
        let is_better = |other: &&String| (last(other), *other) > (last(directory), directory);
        let newer = directories
            .iter()
            .filter(is_better)
            .find(|other| named.len() == 1 && member_of(other) == named);
        if let Some(newer) = newer.map(|newer| one_line(newer)) {
            let text = format!(
                "Ignore the directory {shown}. It is not a member, and {newer} is a copy that is at least as recent."
            );
            return vec![step(text)];
        }
        let (of, id) = if let [only] = named[..] {
            (&**only, &**only)
        } else {
            ("an existing member", "ID")
        };
        let rename = run(
            format!("Rename {shown} to the server id of that member, and run `verify` again."),
            place.rename(directory, id),
        );
        only_if(
            &format!("the directory {shown} is a copy of {of}"),
            [rename],
        )
    };
    let copies = who(directories, "may be a copy", "may be copies");
    // The only directory that was named is gone by then.
    let steps = directories
        .iter()
        .flat_map(name)
        .chain(place.only().is_none().then(|| place.look_again()));
    advice(
        format!(
            "No directory is named after {}. {copies} under another name.",
            joined(members)
        ),
        steps,
    )
}

/// Brings the servers that don't have a plan's state to it, and keeps those away that it doesn't have.
fn apply_plan(servers: &[String], outside: &[String], place: Place<'_>) -> WhatToDo {
    let (plan, dir) = (
        place
            .known
            .expected
            .map_or_else(|| "plan.json".to_owned(), path_word),
        place.word(),
    );
    let apply = |id: &String| {
        let command = format!(
            "op-conductor-init recover apply {plan} --state-dir {dir} {}",
            flag_with_value("--only", &word(id))
        );
        // The plan was made from another directory than a broken one, or another server's.
        let is_other = |node: &Node| {
            node.is_recovered()
                || node
                    .findings
                    .iter()
                    .any(|it| it.severity == Severity::Error)
        };
        let away = if place.node(id).is_some_and(is_other) {
            place.move_away(id) + " && "
        } else {
            String::new()
        };
        run(
            format!("Stop op-conductor on server {id}, and apply the plan to its directory."),
            away + &command,
        )
    };
    let leave = |id: &String| {
        run(
            format!(
                "Move the directory of server {id} aside, and do not start op-conductor on it."
            ),
            place.move_away(id),
        )
    };
    let refused = step(
        "If `recover apply` refuses because a server has run since the plan was created, create a new plan for all servers.",
    );
    let steps = servers
        .iter()
        .map(apply)
        .chain((!servers.is_empty()).then_some(refused));
    let situation = match servers {
        [] => format!(
            "The recovery plan does not include {}.",
            server_names(outside)
        ),
        _ => format!(
            "The recovery plan has not been applied to {} yet.",
            server_names(servers)
        ),
    };
    advice(situation, steps.chain(outside.iter().map(leave)))
}
