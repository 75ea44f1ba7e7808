//! The GPUs of a machine, and which of their devices a task may open.
//!
//! Source: the README of NVIDIA's Linux driver, "device files"; the CUDA programming guide, `CUDA_VISIBLE_DEVICES`;
//! the manual of NVIDIA's container toolkit, "GPU enumeration"; nvidia-modprobe(1).

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use cell::GPU_DEVICE_COUNT_MAX;

/// Devices of the driver that every user of a GPU needs, beside those of the GPUs.
const CONTROL_DEVICES: [&str; 3] = ["nvidiactl", "nvidia-uvm", "nvidia-uvm-tools"];

/// Variable by which NVIDIA's container toolkit adds GPUs to a container, if it is the machine's runtime. CUDA images set
/// it to `all`.
pub(crate) const TOOLKIT_VARIABLE: &str = "NVIDIA_VISIBLE_DEVICES";

/// Folder in which the driver describes each GPU.
pub(crate) const DRIVER_FOLDER: &str = "/proc/driver/nvidia/gpus";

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

    /// Returns [`TOOLKIT_VARIABLE`] of a task. The toolkit's numbers need not be those of the device files, so GPUs are
    /// named by their UUIDs. Without these it is `none`, which adds the driver to the devices that we list.
    pub(crate) fn for_toolkit(&self, own: u16, driver: &Path) -> String {
        if own == 0 {
            return "void".to_owned();
        }
        let folders = std::fs::read_dir(driver).into_iter().flatten().flatten();
        let texts: Vec<String> =
            folders.flat_map(|it| std::fs::read_to_string(it.path().join("information"))).collect();
        let uuid = |number: usize| {
            let minor = number_of(self.0.get(number)?)?.to_string();
            texts
                .iter()
                .find(|it| value_in(it, "Device Minor") == Some(&minor))
                .and_then(|it| value_in(it, "GPU UUID"))
        };
        let uuids: Option<Vec<&str>> =
            (0..GPU_DEVICE_COUNT_MAX).filter(|it| own & (1 << it) != 0).map(uuid).collect();
        uuids.map_or_else(|| "none".to_owned(), |it| it.join(","))
    }

    /// Lets `modprobe` make the device `nvidia-uvm` if that is missing, and says why it still is. CUDA would make it at its
    /// first use, by a setuid program, which no task can run.
    pub(crate) fn prepare_driver(&self, modprobe: &Path) -> Option<String> {
        let device = self.0.iter().find(|it| number_of(it).is_some())?.with_file_name("nvidia-uvm");
        let ran = (!device.exists())
            .then(|| std::process::Command::new(modprobe).args(["-u", "-c", "0"]).output())?;
        let how = ran.map_or_else(|error| error.to_string(), |it| it.status.to_string());
        (!device.exists())
            .then(|| format!("`{} -u -c 0` did not make it: {how}", modprobe.display()))
    }
}

/// Returns the number in the name of a device file such as `nvidia0`.
fn number_of(device: &Path) -> Option<u32> {
    device.file_name()?.to_str()?.strip_prefix("nvidia")?.parse().ok()
}

/// Returns the value of a line `NAME: VALUE`.
fn value_in<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    text.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
}

/// Returns the files `nvidia0`, `nvidia1` and so on of a folder, by their numbers.
fn found_in(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let numbered = entries.filter_map(|entry| Some((number_of(&entry.path())?, entry.path())));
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

    #[test]
    fn the_toolkit_gets_no_gpu_but_those_of_the_task() {
        let driver = tempfile::tempdir().unwrap();
        for (bus, minor) in [("0000:01:00.0", 1), ("0000:02:00.0", 0)] {
            std::fs::create_dir(driver.path().join(bus)).unwrap();
            let text = format!(
                "Model: \t\t Stand-in\nGPU UUID: \t GPU-{minor}\nDevice Minor: \t {minor}\n"
            );
            std::fs::write(driver.path().join(bus).join("information"), text).unwrap();
        }
        let gpus = Gpus(["/dev/nvidia0", "/dev/nvidia1", "/dev/nvidia2"].map(PathBuf::from).into());
        let told = [0, 0b10, 0b11, 0b101].map(|own| gpus.for_toolkit(own, driver.path()));
        assert_eq!(told, ["void", "GPU-1", "GPU-0,GPU-1", "none"]);
    }

    #[test]
    fn the_device_that_cuda_would_make_is_made_at_the_start_or_missed() {
        let folder = tempfile::tempdir().unwrap();
        let (gpus, absent) =
            (Gpus(vec![folder.path().join("nvidia0")]), folder.path().join("absent"));
        assert!(
            gpus.prepare_driver(&absent)
                .unwrap()
                .contains("-u -c 0` did not make it: No such file")
        );
        assert!(gpus.prepare_driver(Path::new("true")).unwrap().contains("exit status: 0"));
        assert_eq!(Gpus(vec!["/dev/null".into()]).prepare_driver(&absent), None);
        std::fs::write(folder.path().join("nvidia-uvm"), "").unwrap();
        assert_eq!(gpus.prepare_driver(&absent), None);
    }
}
