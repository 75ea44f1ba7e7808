//! The system calls of 32-bit programs on a 64-bit machine: the same ones are refused, under the
//! numbers that they have there.
//!
//! Sources: the kernel's `arch/x86/entry/syscalls/syscall_32.tbl` and `arch/arm/tools/syscall.tbl`,
//! and `linux/audit.h`.

use borglet_init::UserNamespaces;

use super::program::Calls;

/// `AUDIT_ARCH_I386`, and the refused calls.
#[cfg(target_arch = "x86_64")]
const HERE: Option<(u32, &[(&str, i64)])> = Some((
    0x4000_0003,
    &[
        ("mount", 21),
        ("umount", 22),
        ("stime", 25),
        ("acct", 51),
        ("umount2", 52),
        ("sethostname", 74),
        ("settimeofday", 79),
        ("swapon", 87),
        ("reboot", 88),
        ("ioperm", 101),
        ("syslog", 103),
        ("iopl", 110),
        ("swapoff", 115),
        ("setdomainname", 121),
        ("adjtimex", 124),
        ("init_module", 128),
        ("delete_module", 129),
        ("quotactl", 131),
        ("personality", 136),
        ("nfsservctl", 169),
        ("pivot_root", 217),
        ("lookup_dcookie", 253),
        ("clock_settime", 264),
        ("kexec_load", 283),
        ("add_key", 286),
        ("request_key", 287),
        ("keyctl", 288),
        ("unshare", 310),
        ("move_pages", 317),
        ("perf_event_open", 336),
        ("fanotify_init", 338),
        ("name_to_handle_at", 341),
        ("open_by_handle_at", 342),
        ("clock_adjtime", 343),
        ("setns", 346),
        ("kcmp", 349),
        ("finit_module", 350),
        ("bpf", 357),
        ("userfaultfd", 374),
    ],
));

/// `AUDIT_ARCH_ARM`, and the refused calls.
#[cfg(target_arch = "aarch64")]
const HERE: Option<(u32, &[(&str, i64)])> = Some((
    0x4000_0028,
    &[
        ("mount", 21),
        ("acct", 51),
        ("umount2", 52),
        ("sethostname", 74),
        ("settimeofday", 79),
        ("swapon", 87),
        ("reboot", 88),
        ("syslog", 103),
        ("swapoff", 115),
        ("setdomainname", 121),
        ("adjtimex", 124),
        ("init_module", 128),
        ("delete_module", 129),
        ("quotactl", 131),
        ("personality", 136),
        ("nfsservctl", 169),
        ("pivot_root", 218),
        ("lookup_dcookie", 249),
        ("clock_settime", 262),
        ("add_key", 309),
        ("request_key", 310),
        ("keyctl", 311),
        ("unshare", 337),
        ("move_pages", 344),
        ("kexec_load", 347),
        ("perf_event_open", 364),
        ("fanotify_init", 367),
        ("name_to_handle_at", 370),
        ("open_by_handle_at", 371),
        ("clock_adjtime", 372),
        ("setns", 375),
        ("kcmp", 378),
        ("finit_module", 379),
        ("bpf", 386),
        ("userfaultfd", 388),
        ("kexec_file_load", 401),
    ],
));

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
const HERE: Option<(u32, &[(&str, i64)])> = None;

/// Refused calls that have the same number everywhere, as all new ones since Linux 5.1.
const EVERYWHERE: [(&str, i64); 13] = [
    ("clock_settime64", 404),
    ("clock_adjtime64", 405),
    ("io_uring_setup", 425),
    ("io_uring_enter", 426),
    ("io_uring_register", 427),
    ("open_tree", 428),
    ("move_mount", 429),
    ("fsopen", 430),
    ("fsconfig", 431),
    ("fsmount", 432),
    ("fspick", 433),
    ("mount_setattr", 442),
    ("quotactl_fd", 443),
];

/// Returns the calls of the machine's 32-bit programs; `None` if it runs none.
pub(super) fn calls() -> Option<Calls> {
    let (arch, refused) = HERE?;
    let refused = refused.iter().chain(&EVERYWHERE).map(|&(_, number)| number).collect();
    Some(Calls { arch, refused, user_namespaces: UserNamespaces::Refused, clone: 120, clone3: 435 })
}
