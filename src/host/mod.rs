//! Inspects the local host: its processes, its op-conductors, their systemd services, their name
//! resolution, its addresses and its user accounts. Nothing on the host is changed.

mod accounts;
mod advertised_address;
mod conductor_flags;
mod conductor_process;
mod database_lock;
mod directory_id;
mod discovery;
mod evicted_volume;
#[cfg(test)]
mod fake_proc;
mod file_probe;
mod moved_server;
mod moved_stores;
mod name_follower;
mod open_stores;
mod own_address;
mod processes;
mod resolver;
mod subprocess;
mod supervisor;
mod systemd;
pub(crate) mod threads;
mod unit_environment;
mod wildcard;

pub(crate) use accounts::{UserAccount, find_group_id};
pub(crate) use conductor_flags::ConductorFlags;
#[cfg(feature = "gate")]
pub(crate) use conductor_flags::SIMILARLY_NAMED_PROGRAMS;
pub(crate) use conductor_process::{ConductorProcess, StartupStage};
pub(crate) use database_lock::DatabaseLock;
pub(crate) use discovery::{Discovery, VisibilityGap};
pub(crate) use file_probe::{
    FileError, free_space_with_timeout, list_directory_with_timeout, read_file_with_timeout,
    run_hidden_subcommand,
};
pub(crate) use name_follower::{NameFollower, SYSTEM_LOOKUP_TIMEOUT};
pub(crate) use open_stores::StoreUser;
pub(crate) use own_address::is_own_address;
pub(crate) use processes::{Freeze, Processes};
pub(crate) use resolver::{LookupError, NameResolver};
pub(crate) use subprocess::{SubprocessError, run_self_with_timeout};
pub(crate) use supervisor::Supervisor;
pub(crate) use systemd::UnitActivity;
