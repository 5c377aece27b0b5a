//! Rewrites server ids and addresses everywhere in a server's Raft state: in the log, the vote and
//! the snapshots.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::Error;
use crate::bolt::{self, Db, Reader};
use crate::durable::{IoError, open_file};
use crate::raft::codec::{
    decode_configuration, decode_log, encode_configuration, encode_log, encode_peers,
};
use crate::raft::{
    CONF_BUCKET, Configuration, ConfigurationError, LAST_VOTE_CAND, LOGS_BUCKET, Log, LogType,
    META_FILE, Server, encode_meta,
};
use crate::state::{StateDir, snapshots};

/// The operation that I/O errors name.
const OPERATION: &str = "renaming servers in";

/// A mapping from old to new server ids and addresses.
pub(crate) trait NewNames {
    /// Returns the member with its new id and address.
    fn server(&self, old: &Server) -> Server;

    /// Returns the replacement for an address that is stored without an id, as in a vote. Returns
    /// `None` if the address is kept.
    fn address(&self, old: &str) -> Option<String>;

    /// Returns the configuration with the new names.
    ///
    /// # Errors
    /// Fails if Raft would accept the old configuration, but not the new one.
    fn configuration(&self, old: &Configuration) -> Result<Configuration, ConfigurationError> {
        let new: Configuration = old
            .servers
            .iter()
            .map(|server| self.server(server))
            .collect();
        match new.check() {
            Err(error) if old.check().is_ok() => Err(error),
            _ => Ok(new),
        }
    }
}

/// A key and its new value in a bolt bucket.
struct Update {
    key: Vec<u8>,
    value: Vec<u8>,
}

/// Applies `names` to every configuration in the log and the snapshots of `dir`, and to the vote.
/// No other process may be using `dir`.
///
/// Missing files and values that cannot be decoded are skipped, because verification reports them.
/// After an error, the directory may be partly rewritten.
pub(crate) fn rewrite_members(
    dir: &StateDir,
    names: &(impl NewNames + ?Sized),
) -> Result<(), Error> {
    rewrite_log(&dir.log_path(), names)?;
    rewrite_vote(&dir.stable_path(), names)?;
    rewrite_snapshots(&dir.snapshots_path(), names)
}

/// Rewrites every configuration entry in the log database at `path`.
fn rewrite_log(path: &Path, names: &(impl NewNames + ?Sized)) -> Result<(), Error> {
    let Some(file) = open_database(path)? else {
        return Ok(());
    };
    let updates = collect_log_updates(&file, path, names)?;
    write_updates(file, LOGS_BUCKET, &updates).map_err(bolt_error(path))
}

/// Scans the log, and returns the new value of each configuration entry.
fn collect_log_updates(
    file: &File,
    path: &Path,
    names: &(impl NewNames + ?Sized),
) -> Result<Vec<Update>, Error> {
    let reader = Reader::open(file).map_err(bolt_error(path))?;
    let Some(bucket) = reader.bucket(LOGS_BUCKET).map_err(bolt_error(path))? else {
        return Ok(Vec::new());
    };

    let mut updates = Vec::new();
    let mut cursor = bucket.cursor();
    while let Some(pair) = cursor.next().map_err(bolt_error(path))? {
        if let Some(value) = rewrite_entry(pair.value, names)? {
            updates.push(Update {
                key: pair.key.to_vec(),
                value,
            });
        }
    }
    Ok(updates)
}

/// Returns the encoded entry with the new names, or `None` if it is not a valid configuration
/// entry.
fn rewrite_entry(
    encoded: &[u8],
    names: &(impl NewNames + ?Sized),
) -> Result<Option<Vec<u8>>, Error> {
    let Ok(entry) = decode_log(encoded) else {
        return Ok(None);
    };
    if entry.kind != LogType::Configuration {
        return Ok(None);
    }
    let Some(Ok(old)) = entry.data.as_deref().map(decode_configuration) else {
        return Ok(None);
    };

    let mut data = Vec::new();
    encode_configuration(&names.configuration(&old)?, &mut data);
    let mut rewritten = Vec::new();
    encode_log(
        &Log {
            data: Some(data.into()),
            ..entry
        },
        &mut rewritten,
    );
    Ok(Some(rewritten))
}

/// Rewrites the candidate of the last vote, which is an address. (hashicorp/raft raft.go
/// persistVote)
///
/// A server that has been used may have stored a resolved address, which no configuration has. That
/// vote stays, and matters only in its own term.
fn rewrite_vote(path: &Path, names: &(impl NewNames + ?Sized)) -> Result<(), Error> {
    let Some(file) = open_database(path)? else {
        return Ok(());
    };
    let Some(candidate) = read_candidate(&file).map_err(bolt_error(path))? else {
        return Ok(());
    };
    let Some(new_address) = names.address(&candidate) else {
        return Ok(());
    };

    let update = Update {
        key: LAST_VOTE_CAND.as_bytes().to_vec(),
        value: new_address.into_bytes(),
    };
    write_updates(file, CONF_BUCKET, &[update]).map_err(bolt_error(path))
}

/// Reads the candidate of the last vote from a stable store. Returns `None` if it is missing or is
/// not UTF-8.
fn read_candidate(file: &File) -> Result<Option<String>, bolt::Error> {
    let reader = Reader::open(file)?;
    let Some(bucket) = reader.bucket(CONF_BUCKET)? else {
        return Ok(None);
    };
    let candidate = bucket.get(LAST_VOTE_CAND.as_bytes())?;
    Ok(candidate.and_then(|bytes| String::from_utf8(bytes).ok()))
}

/// Rewrites the metadata of each snapshot that Raft lists. Raft ignores all other snapshots.
fn rewrite_snapshots(directory: &Path, names: &(impl NewNames + ?Sized)) -> Result<(), Error> {
    for mut meta in snapshots::list(directory)?.listed {
        meta.configuration = names.configuration(&meta.configuration)?;
        meta.peers.clear();
        encode_peers(&meta.configuration, &mut meta.peers);
        let path = directory.join(&meta.directory).join(META_FILE);
        fs::write(&path, encode_meta(&meta)).map_err(IoError::context(OPERATION, &path))?;
    }
    Ok(())
}

/// Opens a database for reading and writing. Returns `None` if it does not exist.
fn open_database(path: &Path) -> Result<Option<File>, IoError> {
    let open_error = IoError::context(OPERATION, path);
    // `open_file` is read-only, but rejects anything that is not a regular file.
    match open_file(path) {
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(open_error(error)),
    }
    let file = File::options()
        .read(true)
        .write(true)
        .open(path)
        .map_err(open_error)?;
    Ok(Some(file))
}

/// Writes all `updates` in one transaction, as Raft would. Without updates, the file is not
/// changed.
fn write_updates(file: File, bucket: &[u8], updates: &[Update]) -> Result<(), bolt::Error> {
    if updates.is_empty() {
        return Ok(());
    }
    let mut db = Db::open(file)?;
    let mut transaction = db.begin()?;
    for update in updates {
        transaction.put(bucket, &update.key, &update.value)?;
    }
    transaction.commit()
}

/// Returns a function that adds the database's path to a bolt error.
fn bolt_error(path: &Path) -> impl Fn(bolt::Error) -> Error {
    move |source| Error::Bolt {
        path: path.to_owned(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::restore::safety_checks::tests::voters;

    /// Moves every server to the same address.
    struct SameAddress;

    impl NewNames for SameAddress {
        fn server(&self, old: &Server) -> Server {
            Server {
                address: "x:1".to_owned(),
                ..old.clone()
            }
        }

        fn address(&self, _old: &str) -> Option<String> {
            Some("x:1".to_owned())
        }
    }

    #[test]
    fn invalid_result_is_refused_only_if_the_old_configuration_was_valid() {
        assert!(matches!(
            SameAddress.configuration(&voters(&["a", "b"])),
            Err(ConfigurationError::DuplicateAddress { .. })
        ));
        assert!(SameAddress.configuration(&voters(&["a", "a"])).is_ok());
    }

    #[test]
    fn missing_database_is_skipped_but_a_directory_in_its_place_is_an_error() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::new(temp.path());
        rewrite_members(&dir, &SameAddress).unwrap();
        assert!(!dir.log_path().exists());

        fs::create_dir(dir.log_path()).unwrap();
        assert!(matches!(
            rewrite_members(&dir, &SameAddress),
            Err(Error::Io(_))
        ));
    }
}
