//! Inspects the local host: its processes, its op-conductors, their systemd services and their name
//! resolution. Nothing on the host is changed.

mod conductor_flags;
mod conductor_process;
mod directory_id;
#[cfg(test)]
mod fake_proc;
mod open_stores;
mod processes;
mod resolver;
mod subprocess;
mod systemd;
pub(crate) mod threads;

pub(crate) use conductor_process::{ConductorProcess, StartupStage};
pub(crate) use open_stores::StoreUser;
pub(crate) use processes::Processes;
pub(crate) use resolver::NameResolver;
pub(crate) use subprocess::{SubprocessError, run_with_timeout};
