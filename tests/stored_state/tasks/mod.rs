//! The tasks of an operator. Each one injects faults, runs commands, and checks the rules.

mod maintenance;
mod recovery;
mod recovery_inputs;
mod restore;
mod retention;

pub(super) use self::recovery::planned_head;
use super::host::Host;
use super::world::World;

#[derive(Debug, Clone, Copy)]
enum Task {
    Recover,
    FollowVerify,
    Restore,
    KeepBackups,
    Restart,
    Maintain,
}

const TASKS: &[(Task, usize)] = &[
    (Task::Recover, 7),
    (Task::FollowVerify, 2),
    (Task::Restore, 4),
    (Task::KeepBackups, 3),
    (Task::Restart, 2),
    (Task::Maintain, 2),
];

/// The tasks whose checks allow for a change of the members that was not committed.
const TASKS_AFTER_HALT: &[(Task, usize)] = &[
    (Task::Recover, 4),
    (Task::FollowVerify, 1),
    (Task::Restart, 1),
];

impl World {
    /// Performs a task on a new host. The task is random unless `STATE_TASK` names it.
    pub(crate) fn perform_task(&mut self) {
        let mut tasks = TASKS.to_vec();
        if let Ok(name) = std::env::var("STATE_TASK") {
            tasks.retain(|(task, _)| format!("{task:?}") == name);
            assert!(!tasks.is_empty(), "STATE_TASK={name}: no such task");
        }
        self.perform_one_of(&tasks);
    }

    /// Performs a task that is useful while the chain is halted, on a new host.
    pub(super) fn perform_task_after_halt(&mut self) {
        self.perform_one_of(TASKS_AFTER_HALT);
    }

    fn perform_one_of(&mut self, tasks: &[(Task, usize)]) {
        self.host = Host::new();
        let head = self.present().head.number;
        self.trace.push(format!("block {head} is acknowledged"));
        match self.choose("task", tasks) {
            Task::Recover => recovery::recover(self),
            Task::FollowVerify => recovery::follow_verify(self),
            Task::Restore => restore::restore(self),
            Task::KeepBackups => retention::keep_backups(self),
            Task::Restart => maintenance::restart(self),
            Task::Maintain => maintenance::maintain(self),
        }
    }
}
