//! Recognizes a volume that denies all access, as CephFS does once it has evicted a client.
//!
//! The kernel then answers with EACCES, even to root, until the volume is mounted again. op-conductor
//! keeps running, and stores nothing. (Linux fs/ceph/mds_client.c `__do_request`)
//!
//! Only root and the user of a process can follow its links in /proc/PID/fd, and `stat` through such
//! a link needs no permission for the file or its directories. A working volume can still deny that
//! call in three ways, none of which counts as a failure:
//!
//! - NFS and SMB pass on the decision of the file server, for example without a Kerberos ticket.
//! - FUSE without `allow_other` admits only the user who has mounted it.
//! - SELinux or AppArmor can confine the caller differently from op-conductor.

use std::io::ErrorKind;

use super::processes::Processes;

impl Processes {
    /// Returns whether the volume of a database that process `pid` has open has evicted this host.
    /// The call can block on a volume that hangs.
    pub(crate) fn has_evicted_store(&self, pid: u32) -> bool {
        let process = self.process(pid);
        let own_label = self.own_process().read_text("attr/current");
        if may_be_confined(&own_label, &process.read_text("attr/current")) {
            return false;
        }
        let stores = self.open_stores(pid).unwrap_or_default();
        stores.iter().any(|store| {
            let link = format!("fd/{}", store.fd);
            let stat = process.join(&link).metadata();
            // The link is read last, because /proc denies access to a process that exits.
            stat.is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
                && process
                    .mount_entry(store.fd)
                    .is_some_and(|entry| denies_only_after_eviction(&entry))
                && process.read_link(&link).is_some()
        })
    }
}

/// Returns whether a security module may deny the caller what it allows op-conductor. Both labels
/// are empty if there is no such module.
fn may_be_confined(own_label: &str, conductor_label: &str) -> bool {
    own_label != conductor_label && !own_label.contains("unconfined")
}

/// Returns whether the mount in this line of `mountinfo` never denies `stat` while it works.
fn denies_only_after_eviction(mount_entry: &str) -> bool {
    // The fields after the dash are the type, the source and the options.
    let Some((_, fields)) = mount_entry.split_once(" - ") else {
        return false;
    };
    let mut fields = fields.split(' ');
    match fields.next() {
        Some("ceph") => true,
        Some("fuse" | "fuse.ceph-fuse") => fields
            .next_back()
            .is_some_and(|options| options.split(',').any(|option| option == "allow_other")),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denial_counts_only_on_a_mount_that_admits_every_user() {
        for (fields, expected) in [
            ("ceph 10.0.0.1:6789:/volumes/a rw,name=csi,acl", true),
            ("fuse.ceph-fuse ceph-fuse rw,user_id=0,allow_other", true),
            ("fuse.ceph-fuse ceph-fuse rw,user_id=1000", false),
            ("fuse.sshfs host:/state rw,user_id=0,allow_other", false),
            ("nfs4 host:/state rw,vers=4.2,sec=krb5", false),
            ("ext4 /dev/rbd0 rw", false),
        ] {
            let entry = format!("36 35 0:52 / /data rw,relatime shared:1 - {fields}");
            assert_eq!(denies_only_after_eviction(&entry), expected, "{entry}");
        }
    }

    #[test]
    fn denial_does_not_count_for_a_caller_with_a_policy_of_its_own() {
        let container = "system_u:system_r:container_t:s0:c1,c2";
        for (own_label, conductor_label, expected) in [
            ("", "", false),
            (container, container, false),
            (
                "unconfined_u:unconfined_r:unconfined_t:s0",
                container,
                false,
            ),
            ("unconfined\n", "docker-default (enforce)\n", false),
            ("system_u:system_r:container_t:s0:c3,c4", container, true),
        ] {
            assert_eq!(
                may_be_confined(own_label, conductor_label),
                expected,
                "{own_label}"
            );
        }
    }
}
