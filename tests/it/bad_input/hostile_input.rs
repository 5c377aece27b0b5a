//! `info` and `verify` handle corrupt and malicious files without a panic, in bounded time and in
//! proportionate memory.
//!
//! The environment variables `HOSTILE_COUNT` and `HOSTILE_SEED` select more or other random cases.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use op_conductor_init::backup;
use op_conductor_init::bolt::{BulkWriter, Db, Meta, PageHeader, PageId, Reader, check};
use op_conductor_init::raft::codec::encode_configuration;
use op_conductor_init::raft::{Configuration, LOGS_BUCKET, LogType, Server, Suffrage};
use op_conductor_init::report::Severity;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::{CheckLevel, Node, StateDir};
use op_conductor_init::state::{Destination, dir};
use op_conductor_init::testing::compact;
use op_conductor_init::verify::verify;
use tempfile::TempDir;

use crate::common::command::assert_documented_severity;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{PROGRAM, launcher};
use crate::common::{SplitMix, env_number, temp_dir, thread_cpu_time};
use crate::fixtures::stores::{
    encoded_entry, log_store, stable_store, store_with_pairs, write_stores,
};

/// The most processor time that any small file may cost.
const MAX_CPU_TIME: Duration = Duration::from_secs(if cfg!(debug_assertions) { 5 } else { 1 });

const PAYLOADS: [&[u8]; 2] = [
    include_bytes!("../../vectors/payload/v3.ssz"),
    include_bytes!("../../vectors/payload/v4-3-txs.ssz"),
];

/// Encodes a configuration in which all `ids` are voters.
fn encode_voters(ids: &[&str]) -> Vec<u8> {
    let servers = ids.iter().map(|id| Server {
        suffrage: Suffrage::Voter,
        id: (*id).to_owned(),
        address: format!("{id}:1"),
    });
    let mut data = Vec::new();
    encode_configuration(&Configuration::from_iter(servers), &mut data);
    data
}

/// Returns a log store with `entry_count` entries: a configuration, two payloads, and then random
/// entries of about `len` bytes.
fn sample_log(page_size: usize, entry_count: u64, len: usize) -> Vec<u8> {
    let mut random = SplitMix(entry_count);

    let mut values = vec![encoded_entry(
        1,
        1,
        LogType::Configuration,
        &encode_voters(&["a", "b", "c"]),
    )];
    for index in 2..=entry_count {
        let len = len / 2 + random.index(len);
        // A longer command would be a corrupt block.
        let kind = if len < 540 {
            LogType::Command
        } else {
            LogType::Barrier
        };
        values.push(match index {
            2 => encoded_entry(index, 1, LogType::Command, PAYLOADS[0]),
            3 => encoded_entry(index, 1, LogType::Command, PAYLOADS[1]),
            _ => encoded_entry(index, 1 + index / 100, kind, &random.bytes(len)),
        });
    }
    log_store(page_size, &values)
}

/// Returns a temporary server directory with these two database files.
fn server_dir(log: &[u8], stable: &[u8]) -> TempDir {
    let directory = temp_dir();
    write_stores(directory.path(), log, stable);
    directory
}

/// The result of reading a directory as `info` and `verify` do.
struct Inspection {
    finding_ids: Vec<&'static str>,
    error_count: usize,
    /// The processor time of the slower of the two subcommands.
    cpu_time: Duration,
}

/// Reads a directory as `info` and `verify` do, and asserts that each finding has a documented
/// severity.
fn inspect(directory: &Path) -> Inspection {
    let start = thread_cpu_time();
    let node = Node::read(StateDir::new(directory), CheckLevel::Content, &mut |_| {}).unwrap();
    let _ = node.candidacy();
    let _ = node.last();
    let info_time = thread_cpu_time() - start;

    let start = thread_cpu_time();
    let report = verify(directory, None, &()).unwrap();
    for finding in &report.findings {
        assert_documented_severity(&finding.severity.to_string(), finding.id);
    }
    Inspection {
        finding_ids: report.findings.iter().map(|finding| finding.id).collect(),
        error_count: report.counts().errors,
        cpu_time: info_time.max(thread_cpu_time() - start),
    }
}

/// Corrupts a file as the fuzz targets do, until it differs from the original.
fn corrupt_store(bytes: &mut Vec<u8>, page_size: usize, random: &mut SplitMix) {
    let original = bytes.clone();
    while *bytes == original {
        *bytes = crate::harness::corrupt_file(original.clone(), page_size, &random.bytes(256));
    }
}

/// Returns valid files with their page sizes. Go wrote the last one, and writes the same bytes for
/// the others (see tests/oracle).
fn valid_logs() -> Vec<(usize, Vec<u8>)> {
    vec![
        (4096, sample_log(4096, 2, 100)),
        (4096, sample_log(4096, 40, 600)),
        (1024, sample_log(1024, 30, 40)),
        (1024, sample_log(1024, 200, 8)),
        (4096, sample_log(4096, 5, 12_000)),
        (
            1024,
            include_bytes!("../../vectors/bolt/nested.db").to_vec(),
        ),
    ]
}

#[test]
fn corrupt_files_cause_no_panic_or_stall() {
    let count = env_number("HOSTILE_COUNT", 600);
    let seed = env_number("HOSTILE_SEED", 1);
    println!("{count} damaged files, seed {seed}");
    let mut random = SplitMix(seed);
    let logs = valid_logs();
    let large = sample_log(4096, 2000, 1500);
    let valid_stable = stable_store();
    let directory = server_dir(&[], &[]);
    let mut slowest = Duration::ZERO;
    let mut passed = 0_u64;
    for run in 0..count {
        let mut log = Vec::new();
        let mut stable = valid_stable.clone();
        if random.below(8) == 0 {
            log.clone_from(&logs[0].1);
            corrupt_store(&mut stable, 4096, &mut random);
        } else if random.below(500) == 0 {
            log.clone_from(&large);
            corrupt_store(&mut log, 4096, &mut random);
        } else {
            let (page_size, valid) = &logs[random.index(logs.len())];
            log.clone_from(valid);
            corrupt_store(&mut log, *page_size, &mut random);
        }
        write_stores(directory.path(), &log, &stable);
        let Inspection {
            error_count,
            cpu_time,
            ..
        } = inspect(directory.path());
        slowest = slowest.max(cpu_time);
        assert!(
            cpu_time < MAX_CPU_TIME,
            "run {run} of seed {seed} took {cpu_time:?}"
        );
        passed += u64::from(error_count == 0);
        if run % 4 == 0 {
            assert_put_terminates(log);
        }
    }
    println!("slowest {slowest:?}; {passed} without an error");
    assert!(
        passed < count / 2,
        "most corruption is detected: {passed} of {count} passed"
    );
}

/// Runs a put transaction, which may fail on a corrupt file but must terminate. A valid file must
/// stay valid.
fn assert_put_terminates(bytes: Vec<u8>) {
    let was_valid = check(bytes.as_slice()).is_ok_and(|result| result.problems.is_empty());
    let Ok(mut db) = Db::open(bytes) else { return };
    let Ok(mut tx) = db.begin() else { return };
    if tx.put(LOGS_BUCKET, &77_u64.to_be_bytes(), b"value").is_ok() && tx.commit().is_ok() {
        let after = check(db.into_storage().as_slice()).unwrap();
        assert!(
            !was_valid || after.problems.is_empty(),
            "{:?}",
            after.problems
        );
    }
}

/// Corrupts a msgpack value by flipping bits, inserting markers and lengths, or truncating it.
fn corrupt_value(value: &mut Vec<u8>, random: &mut SplitMix) {
    const MARKERS: [u8; 16] = [
        0x80, 0x86, 0x90, 0x9f, 0xa0, 0xc0, 0xc4, 0xc6, 0xc7, 0xc9, 0xcf, 0xd3, 0xd9, 0xdb, 0xdd,
        0xdf,
    ];
    for _ in 0..1 + random.skewed(6) {
        let offset = random.index(value.len().max(1));
        match (random.below(5), value.get_mut(offset)) {
            (0, Some(byte)) => *byte ^= 1 << random.below(8),
            (1, Some(byte)) => *byte = MARKERS[random.index(16)],
            (2, Some(_)) => value.truncate(offset),
            (3, _) => {
                let len = random.next().to_be_bytes();
                let marker = MARKERS[random.index(16)];
                value.splice(
                    offset..offset,
                    [marker]
                        .into_iter()
                        .chain(len[..random.index(8)].iter().copied()),
                );
            }
            _ => {
                value.splice(offset..offset, vec![0xff; random.index(9)]);
            }
        }
    }
}

#[test]
fn corrupt_entries_on_valid_pages_cause_no_panic_or_stall() {
    let count = env_number("HOSTILE_COUNT", 600);
    let seed = env_number("HOSTILE_SEED", 1);
    println!("logs of 12 entries, {count} of them damaged, seed {seed}");
    let mut random = SplitMix(seed);
    let peers = b"\x92\xa3a:1\xa3b:1";
    let valid_entries: Vec<Vec<u8>> = [
        (LogType::Configuration, encode_voters(&["a", "b", "c"])),
        (LogType::Command, PAYLOADS[0].to_vec()),
        (LogType::Command, PAYLOADS[1].to_vec()),
        (LogType::Noop, Vec::new()),
        (LogType::AddPeerDeprecated, peers.to_vec()),
        (LogType::Barrier, b"x".to_vec()),
    ]
    .iter()
    .map(|(kind, data)| encoded_entry(1, 1, *kind, data))
    .collect();
    let directory = server_dir(&[], &stable_store());
    let mut seen_ids = std::collections::BTreeSet::new();
    for _ in 0..count.div_ceil(12) {
        let mut values = Vec::new();
        for _ in 0..12 {
            let mut value = valid_entries[random.index(valid_entries.len())].clone();
            corrupt_value(&mut value, &mut random);
            values.push(value);
        }
        fs::write(directory.path().join(LOG_FILE), log_store(4096, &values)).unwrap();
        let Inspection {
            finding_ids,
            cpu_time,
            ..
        } = inspect(directory.path());
        assert!(cpu_time < MAX_CPU_TIME, "took {cpu_time:?}");
        seen_ids.extend(finding_ids);
    }

    assert!(
        seen_ids.iter().all(|id| !id.starts_with("BOLT")),
        "the pages are valid: {seen_ids:?}"
    );
    for id in [
        "RAFT-002", "RAFT-007", "RAFT-008", "RAFT-010", "PAY-001", "PAY-003",
    ] {
        assert!(seen_ids.contains(id), "{id} is not in {seen_ids:?}");
    }
}

#[test]
fn valid_logs_have_no_errors() {
    let mut logs = valid_logs();
    logs.pop();
    for (page_size, log) in logs {
        let directory = server_dir(&log, &stable_store());
        let findings = verify(directory.path(), None, &()).unwrap().findings;
        let errors: Vec<_> = findings
            .iter()
            .filter(|finding| finding.severity == Severity::Error)
            .collect();
        assert!(errors.is_empty(), "page size {page_size}: {errors:?}");
    }
}

/// Returns a state directory with servers a and b, which have these logs.
fn two_server_dir(first: &[u8], second: &[u8]) -> TempDir {
    let directory = temp_dir();
    write_stores(&directory.path().join("a"), first, &stable_store());
    write_stores(&directory.path().join("b"), second, &stable_store());
    directory
}

/// Runs `work`, and asserts that it takes less than [`MAX_CPU_TIME`].
fn within_time_limit<T>(work: impl FnOnce() -> T) -> T {
    let start = thread_cpu_time();
    let value = work();
    let cpu_time = thread_cpu_time() - start;
    assert!(cpu_time < MAX_CPU_TIME, "took {cpu_time:?}");
    value
}

/// Logs are compared in windows of indexes. The comparison must skip to the next entry, instead of
/// visiting 2^47 empty windows.
#[test]
fn entry_at_index_2_to_the_63_does_not_stall_the_comparison() {
    let [first, second] = [b"this", b"that"].map(|data| {
        let values = [
            (1, encoded_entry(1, 1, LogType::Noop, b"")),
            (1 << 63, encoded_entry(1 << 63, 1, LogType::Command, data)),
        ];
        let pairs = values.map(|(key, value): (u64, _)| (key.to_be_bytes().to_vec(), value));
        store_with_pairs(4096, LOGS_BUCKET, &pairs)
    });
    let directory = two_server_dir(&first, &second);
    let findings = within_time_limit(|| verify(directory.path(), None, &()).unwrap().findings);
    let different = findings
        .iter()
        .find(|finding| finding.id == "CLUSTER-001")
        .expect("and it is compared");
    assert_eq!(different.place.first_index, Some(1 << 63));
}

#[test]
fn many_gaps_do_not_each_cause_a_full_read() {
    let sparse = (1..400_u64).map(|i| {
        (
            (i << 32).to_be_bytes().to_vec(),
            encoded_entry(i << 32, 1, LogType::Noop, b""),
        )
    });
    let log = store_with_pairs(4096, LOGS_BUCKET, &sparse.collect::<Vec<_>>());
    let directory = two_server_dir(&log, &log);
    let findings = within_time_limit(|| verify(directory.path(), None, &()).unwrap().findings);
    assert!(findings.iter().any(|finding| finding.id == "RAFT-005"));
}

/// One id is repeated many times, and the candidate comes last. Counting votes must not take
/// quadratic time.
#[test]
fn votes_of_a_huge_configuration_are_counted_quickly() {
    let mut ids = vec!["b"; 30_000];
    ids.push("a");
    let log = log_store(
        4096,
        &[encoded_entry(
            1,
            1,
            LogType::Configuration,
            &encode_voters(&ids),
        )],
    );
    let directory = two_server_dir(&log, &log);
    let findings = within_time_limit(|| verify(directory.path(), None, &()).unwrap().findings);
    assert!(findings.iter().any(|finding| finding.id == "RAFT-009"));
}

#[test]
fn at_most_a_hundred_absent_members_are_listed() {
    let ids: Vec<String> = (0..30_000).map(|number| format!("s{number}")).collect();
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let log = log_store(
        4096,
        &[encoded_entry(
            1,
            1,
            LogType::Configuration,
            &encode_voters(&ids),
        )],
    );
    let directory = two_server_dir(&log, &log);
    let findings = within_time_limit(|| verify(directory.path(), None, &()).unwrap().findings);
    let absent: Vec<_> = findings
        .iter()
        .filter(|finding| finding.id == "CLUSTER-004")
        .collect();
    assert_eq!(absent.len(), 101);
    assert!(
        absent
            .iter()
            .any(|finding| finding.place.node.is_none() && finding.message.contains("29900"))
    );
}

/// serde's error messages quote the unexpected value.
#[test]
fn finding_does_not_quote_a_megabyte() {
    let mut value = b"\x81\xa5Index\xdb\x00\x10\x00\x00".to_vec();
    value.extend(vec![b'x'; 1 << 20]);
    let directory = server_dir(&log_store(4096, &[value]), &stable_store());
    let findings = verify(directory.path(), None, &()).unwrap().findings;
    let undecodable = findings
        .iter()
        .find(|finding| finding.id == "RAFT-002")
        .unwrap();
    assert!(
        undecodable.message.len() < 500,
        "{} bytes",
        undecodable.message.len()
    );
}

/// Opening a pipe would wait forever for a writer.
#[test]
fn pipe_in_place_of_a_database_is_refused_without_blocking() {
    for name in [LOG_FILE, STABLE_FILE] {
        let directory = server_dir(&sample_log(4096, 2, 100), &stable_store());
        let path = directory.path().join(name);
        fs::remove_file(&path).unwrap();
        assert!(
            Command::new("mkfifo")
                .arg(&path)
                .status()
                .unwrap()
                .success()
        );
        let findings = within_time_limit(|| verify(directory.path(), None, &()).unwrap().findings);
        assert!(
            findings
                .iter()
                .any(|finding| finding.id == "NODE-024"
                    && finding.place.file.as_deref() == Some(name)),
            "{findings:?}"
        );
    }
}

/// Writes a small log, edited by `change`, as a sparse file whose meta page claims `pages` pages of
/// 4096 bytes.
fn write_sparse_log(path: &Path, pages: u64, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = sample_log(4096, 2, 100);
    let meta = Reader::open(bytes.as_slice()).unwrap().meta();
    let grown = Meta {
        high_water: PageId(pages),
        ..meta
    };
    let slot = usize::try_from(meta.txid.0 % 2).unwrap();
    bytes[slot * 4096..slot * 4096 + 80].copy_from_slice(&grown.encode(PageId(slot as u64))[..80]);
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
    fs::OpenOptions::new()
        .write(true)
        .open(path)
        .unwrap()
        .set_len(pages * 4096)
        .unwrap();
}

/// The file has 2 TiB of holes. Neither its page count nor a leaf's overflow count may decide how
/// much is allocated or read.
#[test]
fn sparse_file_costs_only_as_much_as_its_content() {
    const PAGES: u64 = 1 << 29;
    let directory = server_dir(&[], &stable_store());
    let path = directory.path().join(LOG_FILE);
    write_sparse_log(&path, PAGES, |_| {});
    let findings = within_time_limit(|| verify(directory.path(), None, &()).unwrap().findings);
    let leak = findings
        .iter()
        .find(|finding| finding.id == "BOLT-012")
        .unwrap();
    assert!(leak.message.contains("536870"), "{}", leak.message);

    // The root leaf claims a huge number of overflow pages.
    write_sparse_log(&path, PAGES, |bytes| {
        let root = Reader::open(bytes.as_slice()).unwrap().meta().root.root;
        let offset = usize::try_from(root.0).unwrap() * 4096;
        let header = PageHeader::decode(&bytes[offset..]).unwrap();
        PageHeader {
            overflow: 100_000,
            ..header
        }
        .encode(&mut bytes[offset..]);
    });
    let node = within_time_limit(|| {
        Node::read(
            StateDir::new(directory.path()),
            CheckLevel::Content,
            &mut |_| {},
        )
        .unwrap()
    });
    assert_eq!(node.log.count, 2, "what is there is read");
}

/// The sparse file is 8 TiB long, but occupies almost no disk space.
#[test]
fn file_larger_than_the_free_space_is_neither_compacted_nor_unpacked() {
    let directory = server_dir(&[], &stable_store());
    write_sparse_log(&directory.path().join(LOG_FILE), 1 << 31, |_| {});
    let elsewhere = temp_dir();
    let output = elsewhere.path().join("copy");
    let copy = Destination::Directory(&output);
    let error = compact(directory.path(), copy, Duration::ZERO, &()).unwrap_err();
    assert!(
        matches!(error, dir::Error::NoSpace { needed, free, .. } if needed > free && needed >> 43 == 1),
        "{error}"
    );

    // A backup made by the Go tool is copied before it is verified.
    fs::write(
        directory.path().join("backup-metadata.txt"),
        "Source directory: /data/a\n",
    )
    .unwrap();
    let error = backup::verify(directory.path(), None, &()).unwrap_err();
    assert!(
        matches!(error, backup::Error::NoTempSpace { needed, free, .. } if needed > free),
        "{error}"
    );
}

/// Runs a subcommand with a data segment of at most `limit_kib` KiB.
fn run_with_memory_limit(limit_kib: u32, subcommand: &str, directory: &Path) -> RunOutput {
    let script = format!("ulimit -d {limit_kib} && exec \"$0\" {subcommand} --state-dir \"$1\"");
    let mut command = launcher("sh");
    command.args(["-c", &script, PROGRAM]).arg(directory);
    within_time_limit(|| command.capture())
}

/// Returns a log with four configurations that declare 60,000 servers, each encoded as `server`.
/// The first three are truncated.
fn log_with_huge_configurations(server: &[u8]) -> Vec<u8> {
    let data = [
        &b"\x81\xa7Servers\xdc"[..],
        &60_000_u16.to_be_bytes(),
        &server.repeat(60_000),
    ]
    .concat();
    let mut values: Vec<Vec<u8>> = (1..=3)
        .map(|index| encoded_entry(index, 1, LogType::Configuration, &data[..21_000]))
        .collect();
    values.push(encoded_entry(4, 1, LogType::Configuration, &data));
    log_store(4096, &values)
}

/// Returns named logs of about 64 KiB that a naive decoder would expand enormously in memory.
fn memory_amplifying_logs() -> Vec<(&'static str, Vec<u8>)> {
    let tiny = (1..=60_u64)
        .map(|index| encoded_entry(index, 1, LogType::Configuration, b"\x81\xa7Servers\x91\x80"));
    vec![
        ("servers of one byte", log_with_huge_configurations(b"\x80")),
        (
            "servers that are nil",
            log_with_huge_configurations(b"\xc0"),
        ),
        ("peers of one byte", {
            let peers = [&b"\xdc"[..], &60_000_u16.to_be_bytes(), &[0xa0; 60_000]].concat();
            log_store(
                4096,
                &[encoded_entry(1, 1, LogType::AddPeerDeprecated, &peers)],
            )
        }),
        ("data as an array of integers", {
            let array = [
                &b"\x82\xa4Data\xdc"[..],
                &60_000_u16.to_be_bytes(),
                &[0x01; 60_000],
            ]
            .concat();
            log_store(4096, &[array])
        }),
        (
            "nothing but unknown keys",
            log_store(
                4096,
                &[[&b"\xde\x75\x30"[..], &b"\xa0\xc0".repeat(30_000)].concat()],
            ),
        ),
        (
            "deep arrays",
            log_store(4096, &[[&b"\x81\xa4Data"[..], &[0x91; 60_000]].concat()]),
        ),
        ("a payload of empty transactions", {
            let mut payload = PAYLOADS[0].to_vec();
            payload.truncate(32 + 528 + 32);
            payload.extend((0..15_000_u32).flat_map(|_| 60_000_u32.to_le_bytes()));
            log_store(4096, &[encoded_entry(1, 1, LogType::Command, &payload)])
        }),
        (
            "many small configurations",
            log_store(1024, &tiny.collect::<Vec<_>>()),
        ),
    ]
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs an enforced ulimit -d")]
fn small_files_take_no_more_than_64_mib() {
    for (name, log) in memory_amplifying_logs() {
        let directory = server_dir(&log, &stable_store());
        for subcommand in ["info", "info --format json", "verify"] {
            let output = run_with_memory_limit(64 << 10, subcommand, directory.path());
            assert!(matches!(output.exit_code(), 0 | 1), "{name}: {output}");
            let lines = output.stdout.matches('\n').count();
            assert!(
                subcommand != "verify" || lines < 200,
                "{name}: {lines} lines of findings and advice"
            );
        }
    }

    // Confirm that the limit is enforced: a value of 100 MiB must not fit.
    let directory = server_dir(&[], &stable_store());
    let file = fs::File::options()
        .read(true)
        .write(true)
        .open(directory.path().join(LOG_FILE))
        .unwrap();
    let mut writer = BulkWriter::new(file, 65536).unwrap();
    let mut logs = writer.bucket(LOGS_BUCKET, 0).unwrap();
    logs.push(
        &1_u64.to_be_bytes(),
        &encoded_entry(1, 1, LogType::Command, &vec![0; 100 << 20]),
    )
    .unwrap();
    logs.finish().unwrap();
    writer.finish().unwrap();
    let status = run_with_memory_limit(64 << 10, "info", directory.path()).status;
    assert!(
        !matches!(status.code(), Some(0 | 1)),
        "a value of 100 MiB in 64 MiB: {status:?}"
    );
}
