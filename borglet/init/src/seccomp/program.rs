//! The filter as a program for the kernel.
//!
//! The program is short and serves all architectures: the kernel runs each of a process's filters for every
//! call that it cannot decide beforehand, and looks at all calls when a filter is applied. That is
//! part of the start of each task.

use borglet_init::UserNamespaces;
use seccompiler::{BpfProgram, sock_filter};

use crate::run::{At, Step};

/// The numbers of an architecture's calls.
pub(super) struct Calls {
    /// Number of the architecture, `AUDIT_ARCH_…`.
    pub arch: u32,
    pub refused: Vec<i64>,
    /// Whether `clone` may create a user namespace.
    pub user_namespaces: UserNamespaces,
    pub clone: i64,
    pub clone3: i64,
}

/// Places in what the kernel says of a call, `seccomp_data`.
const NUMBER: u32 = 0;
const ARCH: u32 = 4;
const FIRST_ARGUMENT: u32 = 16;

/// First number of the calls of x32, a way to call a 64-bit kernel that hardly anything uses. They
/// come under the same architecture, and so would pass the tests for its own numbers.
const X32: u32 = 0x4000_0000;

const LOAD: u32 = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
const EQUALS: u32 = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
const IS_AT_LEAST: u32 = libc::BPF_JMP | libc::BPF_JGE | libc::BPF_K;
const HAS_BITS: u32 = libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K;
const ANSWER: u32 = libc::BPF_RET | libc::BPF_K;

const ALLOW: u32 = libc::SECCOMP_RET_ALLOW;
const REFUSE: u32 = libc::SECCOMP_RET_ERRNO | libc::EPERM.cast_unsigned();
const UNKNOWN: u32 = libc::SECCOMP_RET_ERRNO | libc::ENOSYS.cast_unsigned();

/// Returns the program for calls of these architectures. A call of any other ends the process.
pub(super) fn program(all: &[Calls]) -> Step<BpfProgram> {
    let mut program = vec![step(LOAD, ARCH)?];
    for calls in all {
        let section = section(calls)?;
        program.push(jump(EQUALS, calls.arch, 0, section.len())?);
        program.extend(section);
    }
    program.push(step(ANSWER, libc::SECCOMP_RET_KILL_PROCESS)?);
    Ok(program)
}

/// Returns the part for the calls of one architecture, which always ends with an answer.
fn section(calls: &Calls) -> Step<BpfProgram> {
    let number = |call: i64| u32::try_from(call).at("number of a system call");
    let refused_flags = match calls.user_namespaces {
        UserNamespaces::Refused => libc::CLONE_NEWUSER.cast_unsigned(),
        UserNamespaces::Allowed => 0,
    };
    let mut section = vec![
        step(LOAD, NUMBER)?,
        // Allow clone for processes and threads, but by default not for new user namespaces: inside one a task
        // would be root.
        jump(EQUALS, number(calls.clone)?, 0, 4)?,
        step(LOAD, FIRST_ARGUMENT)?,
        jump(HAS_BITS, refused_flags, 1, 0)?,
        step(ANSWER, ALLOW)?,
        step(ANSWER, REFUSE)?,
        // Pretend that clone3 does not exist, so that programs use clone instead. A filter cannot
        // check clone3, because its flags are in memory.
        jump(EQUALS, number(calls.clone3)?, 1, 0)?,
        jump(IS_AT_LEAST, X32, 0, 1)?,
        step(ANSWER, UNKNOWN)?,
    ];
    for (i, &call) in calls.refused.iter().enumerate() {
        // Over the remaining tests, and over the answer for calls that none of them meets.
        section.push(jump(EQUALS, number(call)?, calls.refused.len() - i, 0)?);
    }
    section.push(step(ANSWER, ALLOW)?);
    section.push(step(ANSWER, REFUSE)?);
    Ok(section)
}

fn step(code: u32, value: u32) -> Step<sock_filter> {
    jump(code, value, 0, 0)
}

/// Returns a test that skips one of two numbers of steps: the first if it holds, else the second.
fn jump(code: u32, value: u32, if_true: usize, if_false: usize) -> Step<sock_filter> {
    let count = |steps: usize| u8::try_from(steps).at("length of the filter");
    Ok(sock_filter {
        code: u16::try_from(code).at("code of a filter's step")?,
        jt: count(if_true)?,
        jf: count(if_false)?,
        k: value,
    })
}
