//! The GPUs of a machine, and which of their devices a task may open.
//!
//! Source: the README of NVIDIA's Linux driver, "device files"; the CUDA programming guide, `CUDA_VISIBLE_DEVICES`.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use cell::GPU_DEVICE_COUNT_MAX;

/// Devices of the driver that every user of a GPU needs, beside those of the GPUs.
const CONTROL_DEVICES: [&str; 3] = ["nvidiactl", "nvidia-uvm", "nvidia-uvm-tools"];

/// The device files of a machine's GPUs, by the numbers under which the master knows them.
#[derive(Debug)]
pub(crate) struct Gpus(Vec<PathBuf>);

/// The device files of GPUs, as one task sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Devices {
    /// Its own GPUs, and the driver's devices if it has any.
    pub allowed: Vec<PathBuf>,
    /// All other GPUs.
    pub denied: Vec<PathBuf>,
}

impl Gpus {
    /// Reads the value of `--gpus`.
    pub(crate) fn named(words: &[PathBuf]) -> anyhow::Result<Self> {
        let paths = match words {
            [word] if word == Path::new("auto") => found_in(Path::new("/dev")),
            [word] if word == Path::new("none") => Vec::new(),
            _ => words.to_vec(),
        };
        ensure!(paths.len() <= GPU_DEVICE_COUNT_MAX, "--gpus: at most {GPU_DEVICE_COUNT_MAX}");
        let mut devices = Vec::new();
        for path in paths {
            let about = || format!("--gpus: {}", path.display());
            let device = path.canonicalize().with_context(about)?;
            ensure!(device.metadata()?.file_type().is_char_device(), "{} is no device", about());
            ensure!(!devices.contains(&device), "{} is there twice", about());
            devices.push(device);
        }
        Ok(Self(devices))
    }

    pub(crate) fn count(&self) -> u16 {
        u16::try_from(self.0.len()).expect("checked")
    }

    /// Divides the devices for a task that has these GPUs, one bit each.
    pub(crate) fn devices(&self, own: u16) -> Devices {
        let mut devices = Devices::default();
        for (number, path) in self.0.iter().enumerate() {
            let is_own = own & (1 << number) != 0;
            if is_own { &mut devices.allowed } else { &mut devices.denied }.push(path.clone());
        }
        if let Some(first) = devices.allowed.first().cloned() {
            let control = CONTROL_DEVICES.into_iter().map(|name| first.with_file_name(name));
            devices.allowed.extend(control.filter(|path| path.exists()));
        }
        devices
    }

    /// Returns `CUDA_VISIBLE_DEVICES` of a task; `None` where nobody knows of GPUs. CUDA numbers the devices that it
    /// can open, so a task's own begin at 0, unless this borglet does not know which to deny.
    pub(crate) fn visible(&self, own: u16) -> Option<String> {
        let numbers: Vec<u32> = match self.0.is_empty() {
            true if own == 0 => return None,
            true => (0..u16::BITS).filter(|number| own & (1 << number) != 0).collect(),
            false => (0..own.count_ones()).collect(),
        };
        Some(numbers.iter().map(u32::to_string).collect::<Vec<_>>().join(","))
    }
}

/// Returns the files `nvidia0`, `nvidia1` and so on of a folder, by their numbers.
fn found_in(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let numbered = entries.filter_map(|entry| {
        let number: u32 = entry.file_name().to_str()?.strip_prefix("nvidia")?.parse().ok()?;
        Some((number, entry.path()))
    });
    let sorted: std::collections::BTreeMap<u32, PathBuf> = numbered.collect();
    sorted.into_values().take(GPU_DEVICE_COUNT_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gpus_are_found_by_number_and_divided() {
        let folder = tempfile::tempdir().unwrap();
        let paths = |names: &[&str]| names.iter().map(|it| folder.path().join(it)).collect();
        let all: Vec<PathBuf> = paths(&["nvidia10", "nvidia2", "nvidia0", "nvidiactl", "null"]);
        all.iter().for_each(|path| std::fs::write(path, "").unwrap());
        let gpus = Gpus(found_in(folder.path()));
        let allowed = paths(&["nvidia2", "nvidia10", "nvidiactl"]);
        assert_eq!(gpus.devices(0b110), Devices { allowed, denied: paths(&["nvidia0"]) });
        assert_eq!([gpus.visible(0b110).unwrap(), gpus.visible(0).unwrap()], ["0,1", ""]);
        assert!(gpus.devices(0).allowed.is_empty());
        assert_eq!(Gpus(Vec::new()).visible(0), None);
        assert!(Gpus::named(&all).unwrap_err().to_string().contains("is no device"));
    }
}
