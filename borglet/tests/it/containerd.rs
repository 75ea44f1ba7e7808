//! A containerd of a test's own, with the image `local/busybox:1`.

use std::fs;
use std::process::Command;

use crate::cell::{is_alive, said, until};
use crate::conformance::installed;

/// A containerd that only this test uses, with its image.
pub(crate) struct Containerd {
    folder: tempfile::TempDir,
}

impl Drop for Containerd {
    fn drop(&mut self) {
        let pid = fs::read_to_string(self.folder.path().join("containerd.pid")).unwrap_or_default();
        said(Command::new("kill").arg(pid.trim()));
        until("it has ended", || (!pid.trim().parse().is_ok_and(is_alive)).then_some(()));
        // Unmount everything in its folder, so that the folder can be removed.
        let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        let own = self.folder.path().to_str().unwrap();
        for mount in
            mounts.lines().filter_map(|it| it.split(' ').nth(1)).filter(|it| it.starts_with(own))
        {
            said(Command::new("umount").args(["-l", mount]));
        }
    }
}

impl Containerd {
    /// Starts it behind the words `before`; `None` if this machine cannot.
    pub(crate) fn start(before: &[String]) -> Option<Self> {
        let needed = ["containerd", "ctr", "runc", "busybox", "python3"];
        let is_there = needed.iter().all(|it| installed(it).is_some());
        if !test_support::requires("containerd, runc and a static busybox", is_there) {
            return None;
        }
        let containerd = Self { folder: tempfile::tempdir().unwrap() };
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/containerd.sh");
        let log = fs::File::create(containerd.folder.path().join("up.log")).unwrap();
        let mut up = Command::new("env");
        up.args(before)
            .args(["sh", script])
            .arg(containerd.folder.path())
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        // Use a file for the output: containerd goes on running with the script's streams, and a pipe
        // would never end.
        let status = up.stdout(log.try_clone().unwrap()).stderr(log).status().unwrap();
        assert!(
            status.success(),
            "{}",
            fs::read_to_string(containerd.folder.path().join("up.log")).unwrap()
        );
        Some(containerd)
    }

    pub(crate) fn socket(&self) -> String {
        self.folder.path().join("containerd.sock").to_str().unwrap().to_owned()
    }
}
