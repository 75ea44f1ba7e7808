//! Tests of the program `experiments`.

mod commit;
mod program;
mod released;
