//! The program `experiments`; the library has all of it.

use std::process::ExitCode;

/// Replays allocate many small things.
#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    experiments::program::main()
}
