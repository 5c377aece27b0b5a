//! Writes a server directory with a long log, for load tests.
//!
//! Usage: `cargo run --release --example make-log -- COUNT SIZE OUT`
//!
//! The log starts with a configuration that has only this server. It continues with COUNT commands
//! of SIZE pseudo-random bytes, which are the same in every run. Real Raft starts on this state and
//! applies the commands.

use std::fs::{self, File};
use std::path::PathBuf;

use anyhow::Context;
use clap::Parser;
use op_conductor_init::bolt::BulkWriter;
use op_conductor_init::raft::codec::{encode_configuration, encode_log};
use op_conductor_init::raft::{
    CONF_BUCKET, CURRENT_TERM, Configuration, Index, LOGS_BUCKET, Log, LogType, Server, Suffrage,
    Term,
};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

/// The term of all entries, and the server's current term.
const TERM: Term = Term(1);

#[derive(Parser)]
pub(crate) struct Options {
    /// Number of commands
    count: u64,
    /// Size of each command, in bytes
    size: usize,
    /// Directory to create. Its name is the server's id
    out: PathBuf,
    /// Raft address of the server
    #[arg(long, default_value = "127.0.0.1:50050")]
    address: String,
    /// Page size of the databases, in bytes
    #[arg(long, default_value_t = 4096)]
    page_size: usize,
}

fn main() -> anyhow::Result<()> {
    write_server(&Options::parse())
}

/// Creates the server's directory and both of its databases.
pub(crate) fn write_server(options: &Options) -> anyhow::Result<()> {
    fs::create_dir(&options.out).with_context(|| options.out.display().to_string())?;
    write_log_store(options)?;
    write_stable_store(options)
}

/// Writes the configuration at index 1, followed by the commands.
fn write_log_store(options: &Options) -> anyhow::Result<()> {
    let mut writer = create_database(options, LOG_FILE)?;
    let mut bucket = writer.bucket(LOGS_BUCKET, 0)?;

    let configuration = encode_single_server_configuration(options)?;
    let mut command = vec![0; options.size];
    let mut encoded = Vec::new();
    for index in 1..=options.count + 1 {
        let entry = if index == 1 {
            Log::new(
                Index(index),
                TERM,
                LogType::Configuration,
                Some(configuration.as_slice().into()),
            )
        } else {
            fill_pseudo_random(&mut command, index);
            Log::new(
                Index(index),
                TERM,
                LogType::Command,
                Some(command.as_slice().into()),
            )
        };
        encoded.clear();
        encode_log(&entry, &mut encoded);
        bucket.push(&index.to_be_bytes(), &encoded)?;
    }
    bucket.finish()?;

    // raft-boltdb creates both buckets in both of its databases.
    writer.bucket(CONF_BUCKET, 0)?.finish()?;
    writer.finish()?;
    Ok(())
}

/// Writes a stable store that has a current term and no vote.
fn write_stable_store(options: &Options) -> anyhow::Result<()> {
    let mut writer = create_database(options, STABLE_FILE)?;
    let mut bucket = writer.bucket(CONF_BUCKET, 0)?;
    bucket.push(CURRENT_TERM.as_bytes(), &TERM.0.to_be_bytes())?;
    bucket.finish()?;
    writer.bucket(LOGS_BUCKET, 0)?.finish()?;
    writer.finish()?;
    Ok(())
}

/// Encodes a configuration whose only voter is named after the output directory.
fn encode_single_server_configuration(options: &Options) -> anyhow::Result<Vec<u8>> {
    let id = options.out.file_name().context("OUT has no name")?;
    let server = Server {
        suffrage: Suffrage::Voter,
        id: id.to_string_lossy().into_owned(),
        address: options.address.clone(),
    };
    let mut encoded = Vec::new();
    encode_configuration(&Configuration::from_iter([server]), &mut encoded);
    Ok(encoded)
}

/// Creates the file `file_name` in the server's directory, and returns a writer for it.
fn create_database(options: &Options, file_name: &str) -> anyhow::Result<BulkWriter<File>> {
    let path = options.out.join(file_name);
    let file = File::create_new(&path).with_context(|| path.display().to_string())?;
    Ok(BulkWriter::new(file, options.page_size)?)
}

/// Fills `bytes` from the splitmix64 generator, which is fast and gives the same output on every
/// platform.
fn fill_pseudo_random(bytes: &mut [u8], seed: u64) {
    let mut state = seed;
    for chunk in bytes.chunks_mut(8) {
        state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        chunk.copy_from_slice(&(mixed ^ (mixed >> 31)).to_le_bytes()[..chunk.len()]);
    }
}
