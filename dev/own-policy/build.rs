//! Tells the template's tests where its two programs are, which are built as examples here.

use std::env;
use std::path::PathBuf;

fn main() {
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    let build = out.ancestors().find(|folder| folder.ends_with("build"));
    let examples = build.expect("OUT_DIR is below PROFILE/build").with_file_name("examples");
    for (program, example) in [("own-policy", "fauxmaster"), ("experiments", "experiments")] {
        let path = examples.join(format!("own-policy-{example}"));
        println!("cargo::rustc-env=CARGO_BIN_EXE_{program}={}", path.display());
    }
    println!("cargo::rerun-if-changed=build.rs");
}
