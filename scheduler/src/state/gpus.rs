//! The GPU devices of a host: how much of each device is free, and how many tasks use shares or
//! whole devices.
//!
//! A task has either a share of one device or a number of whole devices.

use cell::{GPU_DEVICE, GPU_DEVICE_COUNT_MAX, GpuRequest};

/// Number of tasks with GPUs on a host, by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GpuTally {
    /// Number of tasks with a share of one device.
    pub shares: u16,
    /// Number of tasks with whole devices: entry `n` counts the tasks that have `n + 1` devices.
    pub whole: [u8; GPU_DEVICE_COUNT_MAX],
}

impl GpuTally {
    /// Counts the kinds of tasks on the host. Tasks with a share are one kind, those with one whole
    /// device another, those with two another, and so on.
    pub(crate) fn kind_count(&self) -> usize {
        usize::from(self.shares > 0) + self.whole.iter().filter(|&&tasks| tasks > 0).count()
    }

    /// Counts the tasks of the same kind as a task with this request.
    pub(crate) fn like(&self, request: GpuRequest) -> u16 {
        match request.count {
            0 => 0,
            _ if request.milli_each < GPU_DEVICE => self.shares,
            count => u16::from(self.whole[count as usize - 1]),
        }
    }

    fn count(&mut self, request: GpuRequest, change: impl Fn(u16) -> u16) {
        if request.milli_each < GPU_DEVICE {
            self.shares = change(self.shares);
        } else {
            let tasks = &mut self.whole[request.count as usize - 1];
            *tasks = u8::try_from(change(u16::from(*tasks))).expect("one task a device at most");
        }
    }
}

/// The GPU devices of a host, each with its free share in milli-GPU.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gpus {
    pub(crate) count: u32,
    pub(crate) free: [u16; GPU_DEVICE_COUNT_MAX],
    pub(crate) tally: GpuTally,
}

impl Gpus {
    #[expect(clippy::cast_possible_truncation, reason = "a device is 1000 milli-GPU")]
    const WHOLE: u16 = GPU_DEVICE.0 as u16;

    pub(crate) fn new(count: u32) -> Self {
        let mut free = [0; GPU_DEVICE_COUNT_MAX];
        free[..count as usize].fill(Self::WHOLE);
        Self { count, free, tally: GpuTally::default() }
    }

    /// Returns the free share of each device in milli-GPU, 0..=1000.
    #[must_use]
    pub fn devices(&self) -> &[u16] {
        &self.free[..self.count as usize]
    }

    /// Returns the free milli-GPU, summed over all devices.
    #[must_use]
    pub fn free_total(&self) -> u32 {
        self.devices().iter().map(|&free| u32::from(free)).sum()
    }

    /// Chooses devices for a request and returns them as bits, or `None` if there is no room. A
    /// share goes to the fullest device that has room, so that large free shares stay whole; whole
    /// devices are the first free ones.
    #[must_use]
    pub fn choose(&self, request: GpuRequest) -> Option<u16> {
        let milli = request.milli_each.0;
        let fits = |&(_, free): &(usize, &u16)| u64::from(*free) >= milli;
        match request.count {
            0 => Some(0),
            1 => {
                let (device, _) =
                    self.devices().iter().enumerate().filter(fits).min_by_key(|&(_, free)| free)?;
                Some(1 << device)
            }
            count => {
                let chosen: Vec<usize> = self
                    .devices()
                    .iter()
                    .enumerate()
                    .filter(fits)
                    .map(|(device, _)| device)
                    .take(count as usize)
                    .collect();
                (chosen.len() == count as usize)
                    .then(|| chosen.iter().fold(0, |bits, device| bits | 1 << device))
            }
        }
    }

    /// Whether a request fits on exactly these devices.
    pub(crate) fn fits_on(&self, devices: u16, request: GpuRequest) -> bool {
        let chosen = || (0..self.count as usize).filter(|device| devices & (1 << device) != 0);
        devices.count_ones() == request.count
            && chosen().count() == request.count as usize
            && chosen().all(|device| u64::from(self.free[device]) >= request.milli_each.0)
    }

    /// Takes a request's share off `devices`, as [`Gpus::choose`] returned them.
    pub fn take(&mut self, devices: u16, request: GpuRequest) {
        self.each(devices, |free| *free -= Self::share(request));
        if devices != 0 {
            self.tally.count(request, |tasks| tasks + 1);
        }
    }

    /// Gives back what [`Gpus::take`] took.
    pub fn give_back(&mut self, devices: u16, request: GpuRequest) {
        self.each(devices, |free| *free += Self::share(request));
        if devices != 0 {
            self.tally.count(request, |tasks| tasks - 1);
        }
    }

    fn share(request: GpuRequest) -> u16 {
        u16::try_from(request.milli_each.0).expect("a share is at most one device")
    }

    fn each(&mut self, devices: u16, change: impl Fn(&mut u16)) {
        for device in 0..self.count as usize {
            if devices & (1 << device) != 0 {
                change(&mut self.free[device]);
            }
        }
    }
}
