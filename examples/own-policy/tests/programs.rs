//! Runs both programs with the policy.

use std::process::{Command, Output};

fn run(program: &str, arguments: &[&str]) -> Output {
    Command::new(program).args(arguments).output().unwrap()
}

#[test]
fn fauxmaster_packs_by_the_policy() {
    let arguments = ["pack", "--policy", own_policy::NAME, "--machines", "500", "--json"];
    let output = run(env!("CARGO_BIN_EXE_own-policy"), &arguments);
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(said.contains(&format!("\"policy\": \"{}\"", own_policy::NAME)), "{said}");
}

#[test]
fn experiments_knows_the_policy() {
    // The error for an unknown name lists the known ones.
    let arguments = ["ablation", "--policy", "no-such"];
    let said = run(env!("CARGO_BIN_EXE_experiments"), &arguments).stderr;
    assert!(String::from_utf8(said).unwrap().contains(own_policy::NAME));
}
