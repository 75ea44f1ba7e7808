//! Makes packages of the programs that the tests of other crates run, and checks what is inside.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

/// Runs a command and returns its standard output.
fn output_of(command: &mut Command) -> String {
    let output = command.output().expect("the command starts");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("the output is UTF-8")
}

#[test]
fn packages_hold_programs_with_pages_completions_units_and_licences() {
    let test = std::env::current_exe().unwrap();
    // Tests are below the folder `build`, which is next to the programs.
    let build = test.ancestors().find(|folder| folder.ends_with("build")).unwrap();
    let programs = build.parent().unwrap();
    let are_built =
        ["optimizer", "borglet-init", "loadgen"].iter().all(|name| programs.join(name).exists());
    if !test_support::requires("all programs (test with --workspace)", are_built) {
        return;
    }
    let out = tempfile::tempdir().unwrap();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/package.sh");
    let mut make = Command::new(script);
    make.arg(out.path()).arg(programs);
    // The default compressor takes half a minute.
    make.env("DPKG_DEB_COMPRESSOR_TYPE", "gzip").env("DPKG_DEB_COMPRESSOR_LEVEL", "1");
    let said = output_of(&mut make);

    let find = |ending: &str| {
        let mut files = out.path().read_dir().unwrap().map(|file| file.unwrap().path());
        files.find(|file| file.to_string_lossy().ends_with(ending))
    };
    let tarball = output_of(Command::new("tar").arg("-tzf").arg(find(".tar.gz").unwrap()));
    for path in [
        "/bin/borglet-init",
        "/share/man/man1/fauxmaster-load-why.1.gz",
        "/share/bash-completion/completions/borgcfg",
        "/share/zsh/site-functions/_optimizer",
        "/share/fish/vendor_completions.d/loadgen.fish",
        "/lib/systemd/system/borgmaster.service",
        "/etc/cell-manager/cell.toml",
        "/share/doc/cell-manager/examples/hello.yaml",
        "/share/doc/cell-manager/prometheus/alerts.yaml",
        "/share/doc/cell-manager/grafana/cell.json",
        "/share/doc/cell-manager/copyright",
    ] {
        assert!(tarball.lines().any(|line| line.ends_with(path)), "{path} is not in\n{tarball}");
    }

    // The three programs of the laboratory are one file, also behind a link or under a longer name.
    let tree = tempfile::tempdir().unwrap();
    let mut unpack = Command::new("tar");
    unpack.args(["--strip-components=1", "-xzf"]).arg(find(".tar.gz").unwrap());
    output_of(unpack.current_dir(&tree));
    for name in ["fauxmaster", "experiments", "optimizer"] {
        let (path, link) = (tree.path().join("bin").join(name), tree.path().join(&name[..2]));
        assert!(path.metadata().unwrap().nlink() >= 3);
        std::os::unix::fs::symlink(&path, &link).unwrap();
        let renamed = tree.path().join(format!("{name}-0.1"));
        std::fs::hard_link(&path, &renamed).unwrap();
        for path in [path, link, renamed] {
            assert!(output_of(Command::new(path).arg("--version")).starts_with(name), "{name}");
        }
    }

    let Some(package) = find(".deb") else {
        assert!(said.contains("skipped: the Debian package"), "{said}");
        return;
    };
    let ask = |option: &str, what: &str| {
        output_of(Command::new("dpkg-deb").arg(option).arg(&package).args(what.split_whitespace()))
    };
    assert_eq!(ask("--field", "Version").trim(), env!("CARGO_PKG_VERSION").replace('-', "~"));
    assert!(ask("--field", "Depends").contains("libc6 (>= "));
    assert!(ask("--info", "conffiles").contains("/etc/cell-manager/cell.toml"));
    let contents = ask("--contents", "");
    for path in
        ["./usr/lib/systemd/system/borglet.service", "./usr/share/zsh/vendor-completions/_borglet"]
    {
        assert!(contents.lines().any(|line| line.ends_with(path)), "{path} is not in\n{contents}");
    }
    assert!(contents.lines().all(|line| line.contains(" root/root ")), "{contents}");
}
