//! Tests of `recover collect` files as inputs of a plan.

use super::*;

/// Collects each of these servers to its own file in the format of release 0.6.0, which has no outline,
/// and reads the files as inputs. `edit` may change the facts before they are written.
fn collect_separately(
    cluster: &TestCluster,
    ids: &[&str],
    edit: fn(&mut ServerFacts),
) -> Vec<Input> {
    let mut paths = Vec::new();
    for id in ids {
        let mut file = collect(&cluster.dir(id)).unwrap();
        edit(&mut file.servers[0].facts);
        let path = cluster.path().join(format!("{id}.json"));
        let mut json = serde_json::to_value(&file).unwrap();
        let server = json["servers"][0].as_object_mut().unwrap();
        server.remove("outline").unwrap();
        fs::write(&path, json.to_string()).unwrap();
        paths.push(path);
    }
    read_inputs(&paths).unwrap().list
}

#[test]
fn collected_file_round_trips_and_invalid_files_are_detected() {
    let cluster = TestCluster::with_three_voters();
    let collected = collect(cluster.path()).unwrap();
    let bytes = collected.encode();
    assert_eq!(CollectedFile::decode(&bytes).unwrap(), collected);
    assert!(matches!(
        CollectedFile::decode(&bytes[..bytes.len() / 2]),
        Err(FormatError::Truncated)
    ));

    let other_format = String::from_utf8(bytes)
        .unwrap()
        .replace(CollectedFile::FORMAT, "other");
    assert!(matches!(
        CollectedFile::decode(other_format.as_bytes()),
        Err(FormatError::Format { .. })
    ));
}

#[test]
fn collected_facts_give_the_same_plan_as_directories() {
    let cluster = TestCluster::with_three_voters();
    let path = cluster.path().join("facts.json");
    fs::write(&path, collect(cluster.path()).unwrap().encode()).unwrap();

    let from_file = default_plan(read_inputs(&[&path]).unwrap().list).file;
    let from_directories = default_plan(cluster.compared_inputs()).file;
    assert_eq!(from_file.servers, from_directories.servers);
    assert_eq!(from_file.coverage, from_directories.coverage);
    assert!(
        from_file
            .inputs
            .iter()
            .all(|input| input.origin == Origin::Collected)
    );
}

/// The snapshot of server a is the only evidence here, because all servers have the same term.
#[test]
fn majority_that_lacks_the_last_entry_of_a_snapshot_is_rolled_back() {
    let cluster = TestCluster::with_three_voters();
    let inputs = collect_separately(&cluster, ABC, |facts| {
        if facts.id == "a" {
            facts.snapshot = Some(LogId {
                term: Term(5),
                index: Index(9),
            });
            facts.last = facts.snapshot;
        } else {
            facts.current_term = Term(5);
            facts.vote = None;
        }
    });
    assert_eq!(rolled_back_ids(&inputs), ["b", "c"]);
}

/// Server c has an entry of term 9, so a majority had that term. Servers a and b are in term 5.
#[test]
fn majority_that_lacks_the_term_of_a_leader_is_not_counted() {
    let cluster = TestCluster::with_three_voters();
    cluster.write_server(
        "c",
        &[bootstrap(ABC), noop(2, 5), block(3, 9, BLOCK_100)],
        9,
        None,
    );

    let coverage = default_plan(collect_separately(&cluster, &["a", "c"], |_| ()))
        .file
        .coverage;
    assert_eq!(
        coverage.counted,
        ["a", "c"],
        "one server may have been down"
    );

    let coverage = default_plan(collect_separately(&cluster, ABC, |_| ()))
        .file
        .coverage;
    assert_eq!(coverage.counted, ["c"]);
    assert_eq!(uncounted_ids(&coverage), ["a", "b"]);
}

/// Returns the server that `read_inputs` assigns to another cluster, if any. The result must be the
/// same for directories, for `recover collect` files, and for a mix of both.
fn forked_server(cluster: &TestCluster) -> Option<String> {
    let mut results = Vec::new();
    for collected_ids in [&[], &["c"][..], ABC] {
        let mut paths = Vec::new();
        for id in ABC {
            let mut path = cluster.dir(id);
            if collected_ids.contains(id) {
                let file = collect(&path).unwrap();
                path.set_extension("json");
                fs::write(&path, file.encode()).unwrap();
            }
            paths.push(path);
        }
        results.push(match read_inputs(&paths) {
            Ok(_) => None,
            Err(Error::TwoClusters { id, .. }) => Some(id),
            Err(error) => panic!("{error}"),
        });
    }
    results.dedup();
    assert_eq!(results.len(), 1, "{results:?}");
    results.remove(0)
}

/// Servers a and b have committed entry 3 of term 5, which server c lacks in every case.
#[test]
fn forked_log_is_refused_in_directories_and_in_collected_files() {
    let cluster = TestCluster::with_three_voters();
    let mut log = vec![bootstrap(ABC), noop(2, 2), block(3, 2, BLOCK_100)];
    cluster.write_server("c", &log, 2, None);
    assert_eq!(
        forked_server(&cluster),
        None,
        "a single block need not be committed"
    );

    log.push(block(4, 2, &child_of(BLOCK_100)));
    cluster.write_server("c", &log, 2, None);
    assert_eq!(forked_server(&cluster).as_deref(), Some("c"));

    cluster.write_server("c", &[bootstrap(ABC), noop(2, 5), noop(3, 9)], 9, None);
    assert_eq!(forked_server(&cluster).as_deref(), Some("c"));
}
