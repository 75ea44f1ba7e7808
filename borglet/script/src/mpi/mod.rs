//! Connects the ranks of `srun --mpi` through the installed `mpiexec`, which speaks whatever its library expects.
//!
//! `mpiexec` does not start the ranks. It starts one *stand-in* per rank, on that rank's node. `srun` then starts the ranks as in
//! any other step, and each rank first takes over the variables and the connection of its stand-in. The input, output, signals
//! and exit codes of the step therefore do not depend on `mpiexec`.
//!
//! - `mpiexec`: runs `mpiexec` for `srun`.
//! - `handover`: the stand-in, and the start of a rank.

mod handover;
mod mpiexec;

pub(crate) use self::handover::{run_by_role, wrap_ranks};
pub(crate) use self::mpiexec::Mpiexec;
