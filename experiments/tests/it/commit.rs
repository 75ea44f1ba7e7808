//! The commit that the build script hands to manifests.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::Path;
use std::process::Command;

fn shell(folder: &Path, line: &str) -> String {
    let mut command = Command::new("sh");
    command.args(["-ec", line]).current_dir(folder).env("GIT_CONFIG_GLOBAL", "/dev/null");
    // In a hook of git, these would point at the project's own repository.
    let output = command.env_remove("GIT_DIR").env_remove("GIT_INDEX_FILE").output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn an_edit_of_any_crate_makes_the_commit_dirty_and_one_of_the_docs_does_not() {
    if !test_support::requires("git", Command::new("git").arg("--version").output().is_ok()) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path();
    fs::write(root.join("script.rs"), include_str!("../../build.rs")).unwrap();
    shell(
        root,
        "for crate in experiments new outer/inner; do
             mkdir -p $crate/src; touch $crate/Cargo.toml $crate/src/lib.rs
         done
         touch README.md; git init; git add .
         git -c user.name=test -c user.email=test@localhost commit -m first
         rustc --edition 2024 script.rs",
    );
    let after_editing = |file: &str| {
        shell(root, &format!("git checkout -q .; echo >>{file}; cd experiments; ../script"))
    };
    let head = format!("COMMIT={}", shell(root, "git rev-parse HEAD").trim());
    assert!(after_editing("README.md").contains(&format!("{head}\n")));
    for file in ["new/src/lib.rs", "outer/inner/src/lib.rs", "experiments/src/lib.rs"] {
        assert!(after_editing(file).contains(&format!("{head}-dirty\n")), "{file}");
    }
    assert!(after_editing("README.md").contains("rerun-if-changed=../outer/inner/src/lib.rs\n"));
}
