//! A plan of `recover` that is tried without writing anything, so that the advice can name the flags that it needs.

use std::path::PathBuf;
use std::sync::Arc;

use super::place::{NewAddress, Place};
use crate::cli::render::text::{path_word, word};
use crate::cluster::{CLUSTER_FILE, MembersFile, check_address};
use crate::durable::{parent, read_file};
use crate::raft::{Configuration, Server, Suffrage};
use crate::recover::{
    Error, HeadChoice, Input, MemberChanges, Members, PlanOptions, WhichHead, {self},
};
use crate::report::{FindingId, decode_text, flag_with_value, with_sources};
use crate::verify::RecoveryHead;

/// Flags that a plan can need, one after the other.
const MOST_FLAGS: usize = 5;
/// A cluster.json of more bytes isn't read.
const MAX_LEN: u64 = 16 << 20;

/// The flags that a plan needs, and its result.
#[derive(Default)]
pub(crate) struct Trial {
    /// Flags of `recover plan`, each with a blank before it.
    pub flags: String,
    /// The same of the risks that it must accept.
    pub allow: String,
    /// Id of the server that will lead first, when that is known.
    pub leader: Option<String>,
    /// Ids of the servers that it writes.
    pub ids: Vec<String>,
    /// Ids of the members that it takes out.
    pub removed: Vec<String>,
    /// Other needs, in words.
    pub needs: Option<String>,
    /// Whether the plan could not be tried, because it needs the head of an execution client.
    pub is_untried: bool,
}

/// Tries the plan for the servers in this place; none when nothing there can be recovered.
pub(crate) fn try_plan(place: Place<'_>, head_source: RecoveryHead) -> Option<Trial> {
    let inputs = match recover::read_inputs(place.dirs) {
        Ok(inputs) => inputs.list,
        Err(error) => {
            return Some(Trial {
                needs: Some(with_sources(&error)),
                ..Trial::default()
            });
        }
    };
    // A list of members with its flags, in place of changes to those of the base.
    let (mut trial, mut given, mut head) =
        (Trial::default(), None::<(Configuration, String)>, None);
    let (mut flags, mut leader) = (String::new(), None::<String>);
    // Each error names one flag; then there may be another.
    for _ in 0..MOST_FLAGS {
        let (members, choice) = (
            given.clone().map(|(list, _)| Members::List(list)),
            HeadChoice::Base(head),
        );
        let members = members.unwrap_or_else(|| Members::Changed(changes(&trial.removed, place).0));
        let mut options = PlanOptions::new(&members, &choice);
        options.leader = leader.as_deref();
        let planned = recover::plan(inputs.clone(), &options);
        let known = match &planned {
            Ok(planned) => planned.file.members.clone(),
            Err(Error::NoHead | Error::Head { .. }) => newest(&inputs)?
                .facts
                .members()
                .unwrap_or_default()
                .servers
                .clone(),
            Err(_) => Vec::new(),
        };
        if given.is_none() && trial.removed.is_empty() {
            trial.removed = lost(&known, place);
            if planned.is_ok() && !trial.removed.is_empty() {
                continue;
            }
        }
        match planned {
            Ok(planned) => {
                if head_source != RecoveryHead::Stored {
                    flags += " --execution-rpc URL";
                }
                if head_source == RecoveryHead::ExecutionClient {
                    trial.allow = format!(" --allow {}", FindingId::RecoveryChangesHead.code());
                }
                trial.allow.extend(
                    recover::proposed(&planned.refused_by)
                        .iter()
                        .map(|id| format!(" --allow {id}")),
                );
                (trial.leader, trial.ids) = (Some(planned.file.leader.clone()), planned.file.ids());
            }
            Err(Error::UnclearHead { .. }) if head.is_none() => {
                head = Some(WhichHead::Highest);
                flags += if head_source == RecoveryHead::Stored {
                    " --head highest"
                } else {
                    ""
                };
                continue;
            }
            Err(Error::NoConfiguration) if let Some((file, members)) = described(place.dirs) => {
                given = Some((members, format!(" --members {}", path_word(&file))));
                continue;
            }
            Err(Error::NoLeader { .. }) if leader.is_none() => {
                let (members, first) = survivors(&inputs)?;
                let flags = format!(" {}", members_flags(&members.servers, &first));
                (given, leader) = (Some((members, flags)), Some(first));
                continue;
            }
            Err(Error::NoHead | Error::Head { .. }) => {
                flags += " --execution-rpc URL";
                trial.is_untried = true;
                let ids = given
                    .as_ref()
                    .map_or(&known, |(members, _)| &members.servers)
                    .iter()
                    .map(|it| it.id.clone());
                trial.ids = ids.filter(|id| !trial.removed.contains(id)).collect();
            }
            Err(Error::NoEntries) => return None,
            Err(error) => trial.needs = Some(with_sources(&error)),
        }
        break;
    }
    trial.flags =
        given.map_or_else(|| changes(&trial.removed, place).1, |(_, flags)| flags) + &flags;
    Some(trial)
}

/// Returns the changes that remove the members `removed` and replace unusable addresses, and the
/// flags of `recover plan` for them.
pub(crate) fn changes(removed: &[String], place: Place<'_>) -> (MemberChanges, String) {
    let mut changes = MemberChanges {
        remove: removed.to_vec(),
        ..MemberChanges::default()
    };
    let mut flags = String::new();
    for server in place
        .members
        .servers
        .iter()
        .filter(|server| !removed.contains(&server.id))
    {
        let id = &server.id;
        let new_address = match place.address_change(id) {
            Some(new_address) => new_address,
            // The only voter is never dialled, but a plan refuses a malformed address even then.
            None if check_address(&server.address).is_err() => NewAddress::Unknown,
            None => continue,
        };
        flags += &format!(
            " {}",
            flag_with_value(
                "--set",
                &list(&[format!("{id}={}", new_address.as_argument())])
            )
        );
        let address_for_trial = match new_address {
            NewAddress::Known(address) => address.to_owned(),
            NewAddress::Unknown => format!("{id}.invalid:50050"),
        };
        changes.set.push((id.clone(), address_for_trial));
    }
    if !removed.is_empty() {
        flags += &format!(" {}", flag_with_value("--remove", &list(removed)));
    }
    (changes, flags)
}

/// The members of which nothing is here, when no quorum is here without them: a plan that kept them would have no leader until their
/// machines run again.
pub(crate) fn lost(members: &[Arc<Server>], place: Place<'_>) -> Vec<String> {
    let (here, lost): (Vec<&Arc<Server>>, Vec<_>) =
        members.iter().partition(|it| place.node(&it.id).is_some());
    let voters = |servers: &[&Arc<Server>]| {
        servers
            .iter()
            .filter(|it| it.suffrage == Suffrage::Voter)
            .count()
    };
    lost.iter()
        .filter(|_| (1..=voters(&lost)).contains(&voters(&here)))
        .map(|server| server.id.clone())
        .collect()
}

/// A list as one word. Without a comma, blanks would separate its items.
fn list(items: &[String]) -> String {
    let list = items.join(",");
    word(&if list.contains(char::is_whitespace) && items.len() == 1 {
        list + ","
    } else {
        list
    })
}

/// The flags that describe a cluster of these servers.
pub(crate) fn members_flags(servers: &[Arc<Server>], leader: &str) -> String {
    let all = |part: fn(&Server) -> Option<&String>| {
        servers
            .iter()
            .filter_map(|it| part(it))
            .cloned()
            .collect::<Vec<_>>()
    };
    let (ids, nodes) = (
        list(&all(|it| Some(&it.id))),
        list(&all(|it| Some(&it.address))),
    );
    let nonvoters = all(|it| Some(&it.id).filter(|_| it.suffrage != Suffrage::Voter));
    let nonvoters = if nonvoters.is_empty() {
        String::new()
    } else {
        format!(" {}", flag_with_value("--nonvoters", &list(&nonvoters)))
    };
    let ids = flag_with_value("--server-ids", &ids);
    let leader = flag_with_value("--initial-leader", &word(leader));
    format!("{ids} --nodes {nodes} {leader}{nonvoters}")
}

fn newest(inputs: &[Input]) -> Option<&Input> {
    inputs.iter().max_by_key(|input| input.facts.rank())
}

/// The members whose state is here, as voters, and which of them has most: all that is left when every voter is lost.
fn survivors(inputs: &[Input]) -> Option<(Configuration, String)> {
    let newest = &newest(inputs)?.facts;
    let known = &newest.configuration.as_ref()?.servers;
    let is_here = |server: &Arc<Server>| inputs.iter().any(|input| input.facts.id == server.id);
    // Of one that was removed the log is left, and all members get it.
    let left = known
        .iter()
        .filter(|server| is_here(server) || !known.iter().any(is_here));
    let members: Configuration = left
        .map(|server| Server {
            suffrage: Suffrage::Voter,
            ..Server::clone(server)
        })
        .collect();
    let first = members
        .server(&newest.id)
        .or(members.voters().next())?
        .id
        .clone();
    Some((members, first))
}

/// Where cluster.json is, in these directories or beside one, and the members that it has.
pub(crate) fn described(dirs: &[PathBuf]) -> Option<(PathBuf, Configuration)> {
    let mut files = dirs
        .iter()
        .flat_map(|dir| [dir, parent(dir)])
        .map(|dir| dir.join(CLUSTER_FILE));
    let file = files.find(|file| file.exists())?;
    let members = MembersFile::parse(&decode_text(&read_file(&file, MAX_LEN).ok()?).ok()?).ok()?;
    Some((
        file,
        Configuration {
            servers: members.list_of_network(None).ok()?.servers.clone(),
        },
    ))
}
