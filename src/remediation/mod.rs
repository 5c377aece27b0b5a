//! Chooses what the operator can do instead if a restore is refused.

mod refused_restore;

pub(crate) use refused_restore::{
    RestartMethod, RestoreRemedy, choose_restart_method, choose_restore_remedy,
};
