//! A suggested command keeps the flags that made the user's command safe, or the hint names them.

use super::kept_blocks::{main_branch, start_client};
use super::{ENTRIES_MAY_BE_LOST, LOST_SERVERS_MAY_RETURN, StoppedCluster};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{PROGRAM, launcher};

const NEW_ADDRESSES: &str = "--set a=a.new:1,b=b.new:1,c=c.new:1";
const MEMBER_LIST: &str = "--nodes \"$NODES\"";
const RENAME: &str =
    "--rename-address a.example:50050=a.new:1,b.example:50050=b.new:1,c.example:50050=c.new:1";
const BACK_UP_EACH_HOST: &str = "for id in a b c; do tool backup state/$id backups; done";

/// Runs a script beside the state, with execution clients that are ahead of it.
fn run_script(cluster: &StoppedCluster, script: &str) -> RunOutput {
    let clients = ["a", "b", "c"].map(|id| format!("{id}={}", start_client(main_branch(105))));
    launcher("sh")
        .current_dir(cluster.dir.path())
        .env("TOOL", PROGRAM)
        .env("RENAME", RENAME)
        .env("CLIENT", start_client(main_branch(105)))
        .env("CLIENTS", clients.join(","))
        .args(["-ec", &format!("tool() {{ \"$TOOL\" \"$@\"; }}\n{script}")])
        .capture()
}

/// Returns the arguments of the printed commands that write state or a plan.
fn printed_commands(output: &RunOutput) -> Vec<String> {
    let text = output.text();
    text.lines()
        .filter_map(|line| line.trim().strip_prefix("op-conductor-init "))
        .filter(|line| {
            ["restore ", "recover ", "generate "]
                .iter()
                .any(|name| line.starts_with(name))
        })
        .map(str::to_owned)
        .collect()
}

/// A command whose output suggests another one.
struct Case {
    preparation: &'static str,
    command: &'static str,
    /// The flags that each printed command must have, in the order of the commands.
    printed: &'static [&'static str],
    /// The text that the output must have elsewhere.
    mentioned: &'static [&'static str],
}

/// The flags that every case passes. `ID` stands for the user and the group of the test.
const OWNER: &str = "--owner ID";
const DRY_RUN: &str = "--dry-run";

const CASES: &[Case] = &[
    Case {
        preparation: BACK_UP_EACH_HOST,
        command: "restore backups new $RENAME",
        printed: &[NEW_ADDRESSES],
        mentioned: &[OWNER, DRY_RUN],
    },
    Case {
        preparation: BACK_UP_EACH_HOST,
        command: "restore backups new $RENAME --rename-server a=x",
        printed: &[MEMBER_LIST],
        mentioned: &[OWNER, DRY_RUN],
    },
    Case {
        preparation: BACK_UP_EACH_HOST,
        command: "restore backups new --rename-address misspelled:1=a.new:1",
        printed: &[MEMBER_LIST],
        mentioned: &[OWNER, DRY_RUN],
    },
    Case {
        preparation: BACK_UP_EACH_HOST,
        command: "restore backups new ${RENAME%,*}",
        printed: &[MEMBER_LIST],
        mentioned: &[OWNER, DRY_RUN],
    },
    Case {
        preparation: "tool backup state backups; tool backup state/a backups",
        command: "restore backups new $RENAME --peer-state state --execution-rpc $CLIENT",
        printed: &[NEW_ADDRESSES, RENAME],
        mentioned: &["--peer-state state", "your --execution-rpc"],
    },
    Case {
        preparation: "tool backup state backups",
        command: "restore backups new $RENAME",
        printed: &[NEW_ADDRESSES],
        mentioned: &[OWNER, DRY_RUN],
    },
    Case {
        preparation: "tool backup state backups",
        command: "restore backups new $RENAME --execution-rpc $CLIENT",
        printed: &[NEW_ADDRESSES],
        mentioned: &[OWNER, DRY_RUN],
    },
    Case {
        preparation: "tool backup state backups",
        command: "restore backups state $RENAME --execution-rpc $CLIENT",
        printed: &[MEMBER_LIST],
        mentioned: &[OWNER, DRY_RUN],
    },
    Case {
        preparation: "tool backup state backups
            tool generate --nodes a=x:1,b=y:1,c=z:1 --leader a -o other",
        command: "restore backups other",
        printed: &["--rename-address a.example:50050=x:1"],
        mentioned: &[],
    },
    Case {
        preparation: "tool backup state/a a.tar.zst",
        command: "restore a.tar.zst new $RENAME",
        printed: &[],
        mentioned: &["--set", OWNER, DRY_RUN],
    },
    Case {
        preparation: "",
        command: "restore state new $RENAME",
        printed: &[],
        mentioned: &["--set", OWNER, DRY_RUN, "raft-backup-YYYYMMDD-HHMMSS"],
    },
    Case {
        preparation: "mkdir backups; mv state backups/raft-backup-20260101-000000",
        command: "restore backups new $RENAME",
        printed: &[],
        mentioned: &["--set", OWNER, DRY_RUN, "raft-backup-YYYYMMDD-HHMMSS"],
    },
    Case {
        preparation: "tool backup state/a hosts/a; tool backup state/b hosts/b",
        command: "restore hosts new $RENAME",
        printed: &[],
        mentioned: &["the same flags"],
    },
    Case {
        preparation: "tool recover plan state/b state/c --set a=a.new:1 --nonvoters c -o plan",
        command: "recover apply plan state",
        printed: &["--nodes a=a.new:1,b=b.example:50050,c=c.example:50050"],
        mentioned: &["--nonvoters c", OWNER, DRY_RUN],
    },
    Case {
        preparation: "",
        command: "generate --nodes a=x:1,b=y:1,c=z:1 --leader a -o state",
        printed: &[],
        mentioned: &["another --output-dir"],
    },
];

#[test]
fn hints_keep_addresses_members_owner_and_dry_run() {
    let uid = rustix::process::geteuid().as_raw();
    let gid = rustix::process::getegid().as_raw();
    let owner = format!("{uid}:{gid}");
    let write_flags = format!("--owner {owner} {DRY_RUN}");
    for case in CASES {
        let cluster = StoppedCluster::new();
        run_script(&cluster, case.preparation).expect_exit(0);
        let output = run_script(&cluster, &format!("tool {} {write_flags}", case.command));

        let commands = printed_commands(&output);
        assert_eq!(commands.len(), case.printed.len(), "{output}");
        for (command, flags) in commands.iter().zip(case.printed) {
            assert!(command.contains(flags), "{output}");
            assert!(
                command.starts_with("recover plan ") || command.contains(&write_flags),
                "{output}"
            );
        }
        for text in case.mentioned {
            let text = text.replace("ID", &owner);
            assert!(output.single_line().contains(&text), "{text}: {output}");
        }
    }
}

#[test]
fn printed_plan_never_has_the_old_addresses() {
    for flags in ["", "--rename-server c=x"] {
        let cluster = StoppedCluster::new();
        let script = format!("{BACK_UP_EACH_HOST}; tool restore backups new -y $RENAME {flags}");
        let refusal = run_script(&cluster, &script).expect_exit(1);
        let plan = format!(
            "tool {} --allow {ENTRIES_MAY_BE_LOST},{LOST_SERVERS_MAY_RETURN}",
            printed_commands(&refusal)[0]
        );
        if !flags.is_empty() {
            // The operator has forgotten to set the variable.
            run_script(&cluster, &plan).expect_exit(2);
        }
        let script = format!(
            "NODES=a=a.new:1,b=b.new:1,x=c.new:1 CLIENTS=${{CLIENTS%,*}}
             {plan}; tool recover apply plan.json new"
        );
        run_script(&cluster, &script).expect_exit(0);
        let info = run_script(&cluster, "tool info new --json").expect_in_stdout("c.new:1");
        assert!(!info.stdout.contains(".example"), "{info}");
    }
}

#[test]
fn plain_copy_with_the_suggested_name_counts_as_a_backup() {
    let script = "mv state raft-backup-20260101-000000; tool recover plan raft-backup-*";
    run_script(&StoppedCluster::new(), script)
        .expect_exit(1)
        .expect_in_stderr(ENTRIES_MAY_BE_LOST)
        .expect_in_stderr(LOST_SERVERS_MAY_RETURN);
}
