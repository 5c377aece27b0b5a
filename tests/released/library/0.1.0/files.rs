//! Follows a cluster's files through a backup, a restore and a compaction, and looks into each of them.

use std::error::Error;
use std::fs::File;
use std::path::Path;
use std::time::Duration;

use op_conductor_init::backup::{self, Backup, EXTENSION, Form, MANIFEST_FILE, names_in};
use op_conductor_init::bolt::{MAX_KEY_LEN, Reader, is_page_size};
use op_conductor_init::cluster::{ClusterSpec, Election, Flag, SpecText};
use op_conductor_init::compact::{self, Target};
use op_conductor_init::generate::{self, Plan, WriteOptions};
use op_conductor_init::inspect::{read_committed, stable_state};
use op_conductor_init::raft::codec::{decode_configuration, decode_log};
use op_conductor_init::raft::snapshot_store::list;
use op_conductor_init::raft::{CONF_BUCKET, Configuration, Index, LOGS_BUCKET, Server, Suffrage, Term};
use op_conductor_init::report::{Finding, Severity};
use op_conductor_init::restore::{self, Options, Rename, discard, prepare};
use op_conductor_init::state_dir::{StateDir, lock_shared, open_root};
use op_conductor_init::verify::{MembersError, verify};
use op_conductor_init::{open_file, scratch::Scratch};

const SECOND: Duration = Duration::from_secs(1);

fn make(spec: &ClusterSpec, state: &Path) -> Result<generate::Outcome, Box<dyn Error>> {
    let (root, _) = open_root(state, None, SECOND)?;
    let options = WriteOptions { only: None, force: false, page_size: 4096, lock_timeout: SECOND };
    Ok(generate::write(&Plan::new(spec), root, &options)?)
}

fn save(state: &Path, backups: &Path) -> Result<backup::Outcome, backup::Error> {
    backup::backup(state, backups, Form::Folder, SECOND, &())
}

fn shrink(state: &Path) -> Result<compact::Outcome, compact::Error> {
    compact::compact(state, Target::InPlace, SECOND, &())
}

fn refused(plan: &restore::Plan) -> bool {
    !plan.refused_by.is_empty()
}

pub fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let (state, backups) = (dir.path().join("state"), dir.path().join("backups"));
    let spec = ClusterSpec::parse(&SpecText {
        nodes: "a.example:50050",
        server_ids: "a",
        nonvoters: "",
        initial_leader: "a",
        initial_term: 1,
        network: None,
        election: Election::Named,
    })?;
    assert!(make(&spec, &state)?.replaced.is_none());

    let own = StateDir::new(state.join("a"));
    assert_eq!(own.contents()?.ok_or("nothing")?.len(), 2);
    assert!(lock_shared(&own)?.is_some() && !own.snapshots_path().exists());
    assert_eq!(list(&own.snapshots_path())?.listed, []);
    let logs = Reader::open(File::open(own.log_path())?)?;
    let first = logs.bucket(LOGS_BUCKET)?.ok_or("no logs")?.get(&Index(1).to_key())?.ok_or("no entry")?;
    let decoded = decode_configuration(&decode_log(&first)?.data.unwrap_or_default())?;
    let server = Server { suffrage: Suffrage::Voter, id: "a".to_owned(), address: "a.example:50050".to_owned() };
    let members = Configuration { servers: vec![server.clone()] };
    assert_eq!(members, decoded);
    assert_eq!(decoded.servers, [server]);
    // It was 2: a server that was bootstrapped anew reached that term alone, and took the cluster over.
    assert_eq!(stable_state(own.path())?.term(), Term(1002));
    assert!(
        read_committed(&own.stable_path(), |reader| Ok(reader.bucket(CONF_BUCKET)?.is_some()))? && is_page_size(4096)
    );
    assert!(open_file(&own.log_path())?.metadata()?.len() > MAX_KEY_LEN as u64 / 2);

    let made = save(&state, &backups)?;
    assert!(made.path.join(MANIFEST_FILE).is_file() && !made.path.ends_with(EXTENSION));
    assert_eq!(names_in(&backups)?.len(), 1);
    let opened = Backup::open(&made.path)?;
    let mut seen = 0;
    opened.each_file(
        &mut |_, _| {
            seen += 1;
            Ok(())
        },
        &(),
    )?;
    assert!(seen >= 2 && !opened.by_ancestor());

    let rename = Rename::default();
    let prepared = prepare(
        &Options {
            backup: &made.path,
            state_dir: &state,
            node: None,
            owner: None,
            allow: &[],
            peer_states: &[],
            rename: &rename,
            lock_timeout: SECOND,
        },
        &(),
    )?;
    assert!(!refused(&prepared.plan) && prepared.recovery.is_none());
    assert_eq!(prepared.plan.nodes[0].folder, own.path());
    println!("{}", serde_json::to_string(&prepared.plan)?);
    let (_, replaced) = prepared.commit();
    discard(&replaced?.ok_or("nothing was there")?)?;
    assert_eq!(shrink(&state)?.files.len(), 2);

    let mut report = verify(&state, None, &())?;
    report.add([Finding::new("NODE-001", Severity::Note, "looked at").in_node("a").in_file("raft-log.db").at_index(1)]);
    assert_eq!((report.counts().notes, Flag::Nodes.to_string()), (1, "--nodes".to_owned()));
    assert!(!MembersError::Empty.to_string().is_empty());

    let mut sorted = Scratch::create()?;
    sorted.put(2, b"b".to_vec())?;
    sorted.put(1, b"a".to_vec())?;
    let mut keys = Vec::new();
    sorted.each(|key, _| {
        keys.push(key);
        Ok::<(), op_conductor_init::scratch::Error>(())
    })?;
    assert_eq!(keys, [1, 2]);
    Ok(())
}
