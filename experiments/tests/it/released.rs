//! Commands that users ran with `bf1e54f`, the first released version.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

#[path = "../../../cases/released/commands.rs"]
mod commands;

#[test]
fn commands_answer_as_released() {
    let recorded = include_str!("../../../cases/released/bf1e54f/experiments.txt");
    commands::check(recorded, env!("CARGO_BIN_EXE_experiments"), &[]);
}
