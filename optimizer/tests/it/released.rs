//! A certificate of `bf1e54f`, the first released version.

use std::process::Command;

#[test]
fn a_certificate_of_version_1_is_accepted() {
    let line = "verify --trace cell:examples/preemption --trials 2 --certificate cases/released/bf1e54f/certificate.json";
    let mut optimizer = Command::new(env!("CARGO_BIN_EXE_optimizer"));
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let output = optimizer.args(line.split(' ')).current_dir(root).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
