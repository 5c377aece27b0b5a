//! The operations that are timed, with their Rust implementations and the flags of their Go
//! counterparts.

use std::fs::{self, File};
use std::hint::black_box;
use std::io;
use std::path::PathBuf;

use op_conductor_init::bolt::{Db, ReadAt, Reader, Storage, check};
use op_conductor_init::raft::codec::{decode_log, encode_configuration, encode_log};
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET, Log};
use op_conductor_init::state::dir::LOG_FILE;

use super::common::data::{
    PAGE_SIZE, bulk_write_log, create_file, data_len, scan_log, voter_configuration,
};

/// Go has no bulk writer, so it stores this many entries per transaction instead.
const GO_BULK_BATCH_SIZE: u64 = 10_000;

/// An operation that both Rust and Go perform.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Operation {
    /// Writes a new log store with `batch_size` entries per transaction, or with a single
    /// transaction.
    Store {
        batch_size: Option<usize>,
        fsync: bool,
    },
    /// Writes a new log store in one pass, with packed pages.
    BulkWrite {
        fsync: bool,
    },
    ReadWithCursor,
    ReadByIndex,
    /// Reads the log as the subcommands do, which is safe while a server writes to it.
    Scan,
    Check,
    EncodeEntries,
    DecodeEntries,
    EncodeConfigurations,
}

impl Operation {
    /// Returns the flags with which the oracle's `bench` command performs this operation on a log
    /// of `entry_count` entries.
    pub(crate) fn oracle_flags(self, entry_count: u64) -> Vec<String> {
        let (name, batch_size, fsync) = match self {
            Operation::Store { batch_size, fsync } => (
                "storelogs",
                batch_size.map_or(entry_count, |size| size as u64),
                fsync,
            ),
            Operation::BulkWrite { fsync } => ("storelogs", GO_BULK_BATCH_SIZE, fsync),
            Operation::ReadWithCursor | Operation::ReadByIndex | Operation::Scan => {
                ("getlog", entry_count, true)
            }
            Operation::Check => ("check", entry_count, true),
            Operation::EncodeEntries => ("encode", entry_count, true),
            Operation::DecodeEntries => ("decode", entry_count, true),
            Operation::EncodeConfigurations => ("configuration", entry_count, true),
        };
        vec![
            format!("--only={name}"),
            format!("--batch={batch_size}"),
            format!("--no-sync={}", !fsync),
        ]
    }
}

/// The input of the Rust operations.
pub(crate) struct Workload {
    pub(crate) entries: Vec<Log<'static>>,
    /// The directory that holds the log store.
    pub(crate) directory: PathBuf,
}

impl Workload {
    pub(crate) fn log_path(&self) -> PathBuf {
        self.directory.join(LOG_FILE)
    }

    /// Performs `operation`, and returns the number of bytes that it processed, counted as the
    /// oracle counts them.
    pub(crate) fn run(&self, operation: Operation) -> u64 {
        match operation {
            Operation::Store { batch_size, fsync } => {
                let storage = OptionalSync {
                    file: self.recreate_log_file(),
                    fsync,
                };
                self.store_in_transactions(storage, batch_size.unwrap_or(self.entries.len()));
                self.total_data_len()
            }
            Operation::BulkWrite { fsync } => {
                let storage = OptionalSync {
                    file: self.recreate_log_file(),
                    fsync,
                };
                bulk_write_log(storage, &self.entries);
                self.total_data_len()
            }
            Operation::ReadWithCursor => self.read_with_cursor(),
            Operation::ReadByIndex => self.read_by_index(),
            Operation::Scan => scan_log(&self.directory),
            Operation::Check => self.check_file(),
            Operation::EncodeEntries => self.encode_entries(),
            Operation::DecodeEntries => self.decode_entries(),
            Operation::EncodeConfigurations => self.encode_configurations(),
        }
    }

    /// Returns the size of all entries' data. Every entry has the same size.
    fn total_data_len(&self) -> u64 {
        data_len(&self.entries[0]) * self.entries.len() as u64
    }

    /// Replaces the log store with an empty file.
    fn recreate_log_file(&self) -> File {
        let path = self.log_path();
        if path.exists() {
            fs::remove_file(&path).unwrap();
        }
        create_file(&path)
    }

    fn open_log_file(&self) -> File {
        File::open(self.log_path()).unwrap()
    }

    /// Creates Raft's buckets as raft-boltdb does, and then commits one transaction per batch of
    /// entries.
    fn store_in_transactions(&self, storage: OptionalSync, batch_size: usize) {
        let mut db = Db::create(storage, PAGE_SIZE).unwrap();
        let mut tx = db.begin().unwrap();
        for bucket in [LOGS_BUCKET, CONF_BUCKET] {
            tx.create_bucket_if_not_exists(bucket).unwrap();
        }
        tx.commit().unwrap();

        let mut encoded = Vec::new();
        for batch in self.entries.chunks(batch_size) {
            let mut tx = db.begin().unwrap();
            for entry in batch {
                encoded.clear();
                encode_log(entry, &mut encoded);
                tx.put(LOGS_BUCKET, &entry.index.to_key(), &encoded)
                    .unwrap();
            }
            tx.commit().unwrap();
        }
    }

    /// Decodes all entries in one pass over the bucket, and returns the size of their data.
    fn read_with_cursor(&self) -> u64 {
        let reader = Reader::open(self.open_log_file()).unwrap();
        let bucket = reader.bucket(LOGS_BUCKET).unwrap().unwrap();
        let mut cursor = bucket.cursor();
        let mut byte_count = 0;
        while let Some(element) = cursor.next().unwrap() {
            byte_count += data_len(&decode_log(element.value).unwrap());
        }
        byte_count
    }

    /// Looks up and decodes each entry separately, and returns the size of their data.
    fn read_by_index(&self) -> u64 {
        let reader = Reader::open(self.open_log_file()).unwrap();
        let bucket = reader.bucket(LOGS_BUCKET).unwrap().unwrap();
        let mut byte_count = 0;
        for entry in &self.entries {
            let encoded = bucket.get(&entry.index.to_key()).unwrap().unwrap();
            byte_count += data_len(&decode_log(&encoded).unwrap());
        }
        byte_count
    }

    /// Checks the integrity of the log store, and returns the size of the file.
    fn check_file(&self) -> u64 {
        let file = self.open_log_file();
        let file_len = file.byte_len().unwrap();
        assert_eq!(check(file).unwrap().problems, []);
        file_len
    }

    /// Encodes all entries into one reused buffer, as the library's writers do. Go allocates a
    /// buffer for each.
    fn encode_entries(&self) -> u64 {
        let mut encoded = Vec::new();
        let mut byte_count = 0;
        for entry in &self.entries {
            encoded.clear();
            encode_log(black_box(entry), &mut encoded);
            byte_count += black_box(&encoded).len() as u64;
        }
        byte_count
    }

    /// Decodes the first entry once for each entry of the log, as the oracle does.
    fn decode_entries(&self) -> u64 {
        let mut encoded = Vec::new();
        encode_log(&self.entries[0], &mut encoded);
        for _ in &self.entries {
            black_box(decode_log(black_box(&encoded)).unwrap());
        }
        (encoded.len() * self.entries.len()) as u64
    }

    /// Encodes a configuration of three voters once for each entry of the log.
    fn encode_configurations(&self) -> u64 {
        let configuration = voter_configuration(3);
        let mut byte_count = 0;
        for _ in &self.entries {
            let mut encoded = Vec::new();
            encode_configuration(black_box(&configuration), &mut encoded);
            byte_count += black_box(encoded).len() as u64;
        }
        byte_count
    }
}

/// A file whose `sync` can be disabled, like bbolt's option `NoSync`.
struct OptionalSync {
    file: File,
    fsync: bool,
}

impl ReadAt for OptionalSync {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        ReadAt::read_at(&self.file, buffer, offset)
    }

    fn byte_len(&self) -> io::Result<u64> {
        self.file.byte_len()
    }
}

impl Storage for OptionalSync {
    fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        Storage::write_all_at(&mut self.file, bytes, offset)
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        Storage::set_len(&mut self.file, len)
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.fsync { self.file.sync() } else { Ok(()) }
    }

    fn second_writer(&self) -> Option<Box<dyn Storage + Send>> {
        let file = self.file.try_clone().ok()?;
        Some(Box::new(OptionalSync {
            file,
            fsync: self.fsync,
        }))
    }
}
