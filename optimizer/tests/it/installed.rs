//! What users install: one file for the three programs, built with all optimisations.

use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn the_file_is_the_program_by_whose_name_it_is_called() {
    let built = Path::new(env!("CARGO_BIN_EXE_optimizer"));
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    for (name, command) in
        [("fauxmaster", "replay"), ("experiments", "run"), ("optimizer", "bound")]
    {
        let link = folder.path().join(name);
        fs::hard_link(built, &link).unwrap();
        let help = Command::new(link).args([command, "--help"]).output().unwrap();
        let help = String::from_utf8(help.stdout).unwrap();
        assert!(help.contains(&format!("Usage: {name} {command}")), "{name}: {help}");
    }
}

#[test]
fn packages_and_the_wheel_are_built_with_all_optimisations() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let read = |name: &str| fs::read_to_string(root.join(name)).unwrap();
    let manifest = read("Cargo.toml");
    let table = |name: &str| -> Vec<&str> {
        let lines = manifest.lines().skip_while(|it| *it != name).skip(1);
        lines.take_while(|it| !it.is_empty()).collect()
    };
    assert_eq!(table("[profile.release]"), ["lto = \"fat\"", "codegen-units = 1"]);
    // The level of a program is that of the link-time optimisation of all that it contains.
    let computes = [
        "cell",
        "scheduler",
        "traces",
        "replay",
        "fauxmaster",
        "fauxmaster-python",
        "experiments",
        "optimizer",
    ];
    for line in table("[profile.release.package]") {
        assert!(!computes.contains(&line.split(' ').next().unwrap()), "{line}");
    }
    for name in ["scripts/package.sh", "python/pyproject.toml", ".cargo/config.toml"] {
        let text = read(name);
        assert!(!text.contains("profile"), "{name} chooses another profile");
    }
}
