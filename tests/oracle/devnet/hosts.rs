//! Gives each server a network stack and an /etc/hosts of its own, if the profile separates them.
//!
//! A bridge in the test's network namespace connects the servers with each other and with the L1.

use std::fs;
use std::path::Path;
use std::process::{Child, Command};

use super::namespace::SET_UP_NETWORK;
use super::{Devnet, SERVERS, wait_until};
use crate::common::output::Capture;
use crate::common::program::{HIDE_CONDUCTORS, launcher};

/// An idle process that holds the network and mount namespaces of a server until it is dropped.
pub(super) struct HostNamespaces(Child);

impl HostNamespaces {
    fn create() -> HostNamespaces {
        let holder = Command::new("unshare")
            .args(["--net", "--mount", "sleep", "infinity"])
            .spawn()
            .unwrap();
        let name_file = format!("/proc/{}/comm", holder.id());
        wait_until("the namespaces of a host", || {
            fs::read_to_string(&name_file).unwrap() == "sleep\n"
        });
        HostNamespaces(holder)
    }
}

impl Drop for HostNamespaces {
    fn drop(&mut self) {
        if self.0.kill().is_ok() {
            let _ = self.0.wait();
        }
    }
}

/// Returns the name that the guides use for the host of the server with this zero-based index.
pub(crate) fn host_name(server: usize) -> String {
    format!("seq-{}.example", server + 1)
}

impl Devnet {
    /// Creates the bridge and the hosts. The file `hosts` in a home directory is that /etc/hosts.
    pub(super) fn create_hosts(&mut self) {
        let mut names = "127.0.0.1 localhost\n".to_owned();
        for server in SERVERS {
            names += &format!("{} {}\n", self.host(server), host_name(server));
        }

        let l1_host = self.l1_host();
        fs::write(self.home_dir(&l1_host).join("hosts"), &names).unwrap();
        let create_bridge = format!(
            "mount --bind hosts /etc/hosts
             ip link add name bridge0 type bridge
             ip address add {l1_host}/24 dev bridge0
             ip link set dev bridge0 up"
        );
        self.run_script(&l1_host, &create_bridge);

        for server in SERVERS {
            let host = self.host(server);
            let namespaces = HostNamespaces::create();
            let create_link = format!(
                "ip link add name port{server} type veth peer name eth0 netns {}
                 ip link set dev port{server} master bridge0 up",
                namespaces.0.id()
            );
            self.run_script(&l1_host, &create_link);
            self.host_namespaces.insert(host.clone(), namespaces);

            fs::write(self.home_dir(&host).join("hosts"), &names).unwrap();
            let configure_host = format!(
                "mount --bind \"$PWD/hosts\" /etc/hosts
                 ip address add {host}/24 dev eth0
                 ip link set dev eth0 up
                 {SET_UP_NETWORK}"
            );
            self.run_script(&host, &configure_host);
        }
    }

    /// Returns a command that runs `program` on `host`, in its home directory. On a separate host,
    /// op-conductor-init discovers the op-conductor of that host.
    pub(crate) fn command_on(&self, host: &str, program: impl AsRef<Path>) -> Command {
        let Some(namespaces) = self.host_namespaces.get(host) else {
            let mut command = launcher(program.as_ref());
            command.current_dir(self.home_dir(host));
            return command;
        };
        let mut command = launcher("nsenter");
        command
            .arg(format!("--target={}", namespaces.0.id()))
            .args(["--net", "--mount", "env", "--chdir"])
            .arg(self.home_dir(host))
            .arg(program.as_ref())
            .env_remove(HIDE_CONDUCTORS);
        command
    }

    /// Runs a shell script on `host`, and asserts that it succeeds.
    pub(crate) fn run_script(&self, host: &str, script: &str) {
        let mut shell = self.command_on(host, "sh");
        shell.args(["-ec", script]).capture().expect_exit(0);
    }

    /// Covers a process of `host` in the /proc of the other hosts, which share its PID namespace.
    pub(super) fn hide_from_other_hosts(&self, host: &str, process: &Child) {
        let script = format!("mount -t tmpfs empty /proc/{}", process.id());
        for other in self.host_namespaces.keys().filter(|other| *other != host) {
            self.run_script(other, &script);
        }
    }
}
