//! Refuses system calls that no task needs and that affect the kernel or the whole machine.
//!
//! Refused calls fail with EPERM; all others are allowed. The list follows the defaults of
//! container runtimes: kernel modules, loading another kernel, mounts and namespaces,
//! keys, tracing and profiling of the kernel, clocks, quotas, swap, and I/O ports.
//! The same goes for 32-bit programs on a 64-bit machine, whose calls have numbers of their own.
//! An operator can allow 64-bit programs the calls with which they start containers of their own.
//! MPI libraries copy large messages with process_vm_readv(2) and process_vm_writev(2), so these are allowed: the kernel
//! checks them like ptrace(2), and a task sees only its own processes.
//! Source: seccomp(2).

mod bits_32;
mod program;

use borglet_init::UserNamespaces;
use seccompiler::apply_filter;

use self::program::{Calls, program};
use crate::run::{At, Step};

/// Number of this program's architecture, `AUDIT_ARCH_…` in `linux/audit.h`.
#[cfg(target_arch = "x86_64")]
const OWN_ARCH: u32 = 0xC000_003E;
#[cfg(target_arch = "aarch64")]
const OWN_ARCH: u32 = 0xC000_00B7;
#[cfg(target_arch = "riscv64")]
const OWN_ARCH: u32 = 0xC000_00F3;

const REFUSED: [i64; 33] = [
    libc::SYS_acct,
    libc::SYS_add_key,
    libc::SYS_bpf,
    libc::SYS_clock_adjtime,
    libc::SYS_clock_settime,
    libc::SYS_delete_module,
    libc::SYS_fanotify_init,
    libc::SYS_finit_module,
    libc::SYS_init_module,
    libc::SYS_io_uring_enter,
    libc::SYS_io_uring_register,
    libc::SYS_io_uring_setup,
    libc::SYS_kcmp,
    libc::SYS_kexec_file_load,
    libc::SYS_kexec_load,
    libc::SYS_keyctl,
    libc::SYS_lookup_dcookie,
    libc::SYS_move_pages,
    libc::SYS_name_to_handle_at,
    libc::SYS_nfsservctl,
    libc::SYS_open_by_handle_at,
    libc::SYS_perf_event_open,
    libc::SYS_personality,
    libc::SYS_quotactl,
    libc::SYS_quotactl_fd,
    libc::SYS_reboot,
    libc::SYS_request_key,
    libc::SYS_settimeofday,
    libc::SYS_adjtimex,
    libc::SYS_swapoff,
    libc::SYS_swapon,
    libc::SYS_syslog,
    libc::SYS_userfaultfd,
];

/// Calls that are refused unless user namespaces are allowed. Without capabilities they affect only a program's own namespaces.
const FOR_CONTAINERS: [i64; 14] = [
    libc::SYS_fsconfig,
    libc::SYS_fsmount,
    libc::SYS_fsopen,
    libc::SYS_fspick,
    libc::SYS_mount,
    libc::SYS_mount_setattr,
    libc::SYS_move_mount,
    libc::SYS_open_tree,
    libc::SYS_pivot_root,
    libc::SYS_setdomainname,
    libc::SYS_sethostname,
    libc::SYS_setns,
    libc::SYS_umount2,
    libc::SYS_unshare,
];

#[cfg(target_arch = "x86_64")]
const REFUSED_HERE: [i64; 2] = [libc::SYS_ioperm, libc::SYS_iopl];
#[cfg(not(target_arch = "x86_64"))]
const REFUSED_HERE: [i64; 0] = [];

/// Applies the filter to this process and everything that it starts.
pub(crate) fn apply(user_namespaces: UserNamespaces) -> Step<()> {
    let mut refused = [&REFUSED[..], &REFUSED_HERE].concat();
    if user_namespaces == UserNamespaces::Refused {
        refused.extend(FOR_CONTAINERS);
    }
    let own = Calls {
        arch: OWN_ARCH,
        refused,
        user_namespaces,
        clone: libc::SYS_clone,
        clone3: libc::SYS_clone3,
    };
    let all: Vec<Calls> = [Some(own), bits_32::calls()].into_iter().flatten().collect();
    apply_filter(&program(&all)?).at("seccomp")
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use super::*;

    /// Makes a system call that reads no argument in the way of this program.
    fn call_here(number: i64) -> i64 {
        let result: i64;
        // SAFETY: as below.
        #[allow(unsafe_code, reason = "see above")]
        unsafe {
            core::arch::asm!(
                "syscall", inlateout("rax") number => result, in("rdi") 0, out("rcx") _, out("r11") _,
            );
        }
        result
    }

    /// Makes a system call in the way of 32-bit programs. Its arguments are whatever the registers
    /// hold.
    fn call(number: i64) -> i64 {
        let result: i64;
        // SAFETY: the calls of the test below are refused, or take no arguments.
        #[allow(unsafe_code, reason = "see above")]
        unsafe {
            core::arch::asm!(
                "int 0x80", inlateout("rax") number => result,
                out("r8") _, out("r9") _, out("r10") _, out("r11") _,
            );
        }
        result
    }

    #[test]
    fn programs_with_32_bits_run_under_the_same_rules() {
        // Without this file the kernel runs no such programs.
        if !std::path::Path::new("/proc/sys/abi/vsyscall32").exists() {
            return;
        }
        // The filters hold for one thread.
        let results = std::thread::spawn(|| {
            apply(UserNamespaces::Refused).unwrap();
            // getpid, unshare, clone3
            [20, 310, 435].map(call)
        });
        let own = i64::from(std::process::id());
        let [refused, unknown] = [libc::EPERM, libc::ENOSYS].map(|it| -i64::from(it));
        assert_eq!(results.join().unwrap(), [own, refused, unknown]);
    }

    #[test]
    fn the_same_calls_are_refused_under_all_their_numbers() {
        let results = std::thread::spawn(|| {
            apply(UserNamespaces::Refused).unwrap();
            // getpid, swapoff, clone3, and getpid with the numbers of x32
            [39, 168, 435, 0x4000_0000 + 39].map(call_here)
        });
        let own = i64::from(std::process::id());
        let [refused, unknown] = [libc::EPERM, libc::ENOSYS].map(|it| -i64::from(it));
        assert_eq!(results.join().unwrap(), [own, refused, unknown, unknown]);
    }
}
