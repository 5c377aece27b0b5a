//! The commands on hosts with other users, addresses, services and volumes.

mod failed_volume;
pub(crate) mod local_host;
mod loopback_address;
#[cfg(target_os = "linux")]
mod permission_matrix;
mod service_user;
mod slow_volume;
