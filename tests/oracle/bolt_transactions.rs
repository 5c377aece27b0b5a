//! Random sequences of puts give the bytes that bbolt 1.3.6 (op-conductor v0.9.4) gives for the
//! same calls.
//!
//! PUTS_COUNT and PUTS_SEED in the environment run more, or others.

use op_conductor_init::bolt::check;
use ring::digest::{SHA256, digest};

use crate::common::puts::Sequence;
use crate::common::{ask, hex, number};

#[test]
fn random_puts_give_the_bytes_of_bbolt() {
    let (count, base) = (number("PUTS_COUNT", 300), number("PUTS_SEED", 1));
    println!("{count} sequences, seeds {base}..={}", base + count - 1);
    let dir = tempfile::tempdir().unwrap();
    let sequences: Vec<Sequence> = (base..base + count)
        .map(Sequence::random)
        .chain(Sequence::edges())
        .collect();
    // In batches, so that no more than a few files are on the disk at a time.
    for batch in sequences.chunks(25) {
        let path = |sequence: &Sequence| {
            dir.path()
                .join(format!("{}.db", sequence.seed))
                .to_str()
                .unwrap()
                .to_owned()
        };
        let lines: Vec<String> = batch
            .iter()
            .map(|sequence| sequence.json(&path(sequence)).to_string())
            .collect();
        let answers = ask(&["puts"], "1.7.3", &lines);
        assert_eq!(answers.len(), batch.len(), "one answer a sequence");
        for (sequence, answer) in batch.iter().zip(&answers) {
            let ours = sequence.write();
            let what = format!("seed {} (page size {})", sequence.seed, sequence.page_size);
            assert_eq!(answer["size"], ours.len(), "{what}: length of the file");
            assert_eq!(
                answer["sha256"],
                hex(digest(&SHA256, &ours).as_ref()),
                "{what}: sha256 of the file"
            );
            assert_eq!(
                check(ours.as_slice()).unwrap().problems,
                [],
                "{what}: our check of it"
            );
        }
        let files: Vec<String> = batch.iter().map(path).collect();
        bbolt_check_is_clean(&files);
        files
            .iter()
            .for_each(|file| std::fs::remove_file(file).unwrap());
    }
}

/// `bbolt check` 1.4.3 on the files, which are equal to ours.
fn bbolt_check_is_clean(files: &[String]) {
    let mut verb = vec!["check"];
    verb.extend(files.iter().map(String::as_str));
    for answer in ask(&verb, "1.8.0", &[]) {
        assert_eq!(answer["ok"], true, "bbolt check: {answer}");
    }
}
