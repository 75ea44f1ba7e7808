//! The classes and machines of each generated workload.
//!
//! Counts, medians and deviations were computed from the named traces; a batch is the tasks of a shape that arrive
//! together. Rare shapes are merged into the nearest class, and a class with few tasks has the run times of a similar one.
//! The machines and the shares are our choice.

/// Tasks of one shape.
#[derive(Debug)]
pub(super) struct Class {
    pub cores: f64,
    pub gib: f64,
    pub milli_gpu: u32,
    /// Most tasks of a job on one machine.
    pub per_machine: Option<u32>,
    /// In the source.
    pub task_count: f64,
    pub batch_count: f64,
    /// The median run time, and the deviation of its logarithm.
    pub median_s: f64,
    pub sigma: f64,
}

/// A workload.
#[derive(Debug)]
pub(super) struct Kind {
    pub name: &'static str,
    /// So large a share of the source's batches arrives in so many days.
    pub share: f64,
    pub days: f64,
    /// The share of those that are there at the beginning.
    pub initial: f64,
    /// Number, cores, GiB and GPUs.
    pub machines: &'static [(f64, f64, f64, u32)],
    pub classes: &'static [Class],
}

// These are not fields, because the fields are a part of each workload's hash, which results store.
impl Kind {
    /// Whether each job is a service.
    pub(super) fn has_services(&self) -> bool {
        [SERVICES.name, ANTI_AFFINE.name].contains(&self.name)
    }

    /// Returns the number of equally long phases. Each phase has an equal part of the classes, in their order.
    pub(super) fn phase_count(&self) -> usize {
        if self.name == DRIFT.name { 3 } else { 1 }
    }

    /// Returns the maximum size of a batch, in mean sizes.
    pub(super) fn batch_max(&self) -> f64 {
        // The widest service must not decide the number of machines by itself.
        if self.name == ANTI_AFFINE.name { 1.5 } else { 20.0 }
    }
}

/// Makes a class of cores, GiB and thousandths of a GPU; tasks and batches; the median run time in seconds and its deviation.
const fn class(shape: (f64, f64, u32), counts: (u32, u32), (median_s, sigma): (u32, f64)) -> Class {
    let (cores, gib, milli_gpu) = shape;
    let (task_count, batch_count) = (counts.0 as f64, counts.1 as f64);
    Class {
        cores,
        gib,
        milli_gpu,
        per_machine: None,
        task_count,
        batch_count,
        median_s: median_s as f64,
        sigma,
    }
}

const fn limited(most: u32, class: Class) -> Class {
    Class { per_machine: Some(most), ..class }
}

pub(super) const KINDS: &[Kind] = &[VM, GPU, LARGE, SERVICES, DRIFT, ANTI_AFFINE, UNIT, SMALL];

/// The VMs that begin in the last 5.7 days of Azure's trace of 2017 (Cortez et al., SOSP '17; CC BY 4.0).
const VM: Kind = Kind {
    name: "vm",
    share: 0.04,
    days: 2.0,
    initial: 0.0,
    machines: &[(75.0, 24.0, 64.0, 0), (75.0, 48.0, 192.0, 0)],
    classes: &[
        class((1.0, 0.75, 0), (6439, 4688), (3900, 1.8)),
        class((1.0, 1.75, 0), (216_022, 45_933), (1200, 1.8)),
        class((2.0, 3.5, 0), (80_194, 22_018), (1500, 1.9)),
        class((4.0, 7.0, 0), (41_404, 9702), (2400, 1.7)),
        class((8.0, 14.0, 0), (39_567, 6390), (3900, 1.3)),
        class((8.0, 56.0, 0), (14_966, 2107), (32_700, 1.2)),
        class((2.0, 14.0, 0), (98, 93), (57_900, 1.2)),
        class((4.0, 28.0, 0), (82, 48), (259_500, 1.2)),
    ],
};

/// The default pod list of Alibaba's GPU trace of 2023 (Weng et al., ATC '23), on its two commonest kinds of node.
const GPU: Kind = Kind {
    name: "gpu",
    share: 1.5,
    days: 0.5,
    initial: 0.0,
    machines: &[(70.0, 96.0, 384.0, 8), (50.0, 104.0, 512.0, 2)],
    classes: &[
        class((8.0, 29.8, 0), (186, 186), (13_157, 1.7)),
        class((12.5, 56.0, 0), (381, 381), (519, 1.1)),
        class((15.4, 50.0, 0), (231, 231), (889, 1.7)),
        class((32.0, 48.0, 0), (290, 290), (152, 0.9)),
        class((4.0, 22.4, 230), (308, 308), (778, 2.2)),
        class((4.0, 22.4, 320), (393, 393), (1127, 1.9)),
        class((8.0, 29.8, 470), (577, 577), (539, 2.0)),
        class((11.9, 46.0, 470), (394, 394), (283, 1.6)),
        class((11.9, 46.0, 650), (237, 237), (674, 1.4)),
        class((3.15, 5.5, 810), (1157, 1157), (315, 1.8)),
        class((3.15, 5.5, 1000), (653, 653), (214, 1.6)),
        class((8.2, 33.0, 1000), (426, 426), (1333, 2.1)),
        class((11.4, 47.0, 1000), (2009, 2009), (589, 1.8)),
        class((16.0, 63.0, 1000), (823, 823), (1214, 1.7)),
        class((16.2, 65.0, 2000), (16, 16), (539, 2.7)),
        class((32.2, 129.0, 4000), (15, 15), (539, 2.7)),
        class((88.0, 320.0, 8000), (44, 44), (539, 2.7)),
    ],
};

/// Huawei Cloud's trace East-1 (Sheng et al., IJCAI '22), whose rare VMs of 64 cores take most of a host.
const LARGE: Kind = Kind {
    name: "large",
    share: 0.15,
    days: 1.0,
    initial: 0.0,
    machines: &[(25.0, 80.0, 180.0, 0), (25.0, 128.0, 256.0, 0)],
    classes: &[
        class((1.0, 1.0, 0), (25_447, 8558), (216, 2.1)),
        class((1.0, 2.0, 0), (53_934, 7688), (4969, 1.6)),
        class((1.0, 4.0, 0), (3339, 2515), (60, 1.8)),
        class((2.0, 4.0, 0), (14_918, 5530), (1230, 2.3)),
        class((2.0, 8.0, 0), (2273, 1927), (59, 2.8)),
        class((4.0, 8.0, 0), (9360, 4953), (773, 2.5)),
        class((4.0, 16.0, 0), (1962, 1726), (376, 2.2)),
        class((8.0, 16.0, 0), (2029, 1506), (58, 2.2)),
        class((8.0, 32.0, 0), (1023, 862), (58, 2.0)),
        class((12.0, 24.0, 0), (638, 623), (33, 0.5)),
        class((16.0, 32.0, 0), (1002, 843), (59, 2.7)),
        class((32.0, 64.0, 0), (131, 41), (1010, 2.9)),
        class((64.0, 128.0, 0), (252, 136), (40_398, 0.7)),
    ],
};

/// Alibaba's recommendation services of 2025 (Yang et al., NSDI '25). A batch is a tenth of a service. The commonest limits
/// for a machine are given to whole classes.
const SERVICES: Kind = Kind {
    name: "services",
    share: 0.25,
    days: 31.0,
    initial: 0.3,
    machines: &[(420.0, 192.0, 1024.0, 0), (140.0, 128.0, 1024.0, 8)],
    classes: &[
        class((64.0, 320.0, 0), (6660, 660), (43_000, 3.0)),
        limited(2, class((96.0, 480.0, 0), (4232, 380), (126_000, 3.0))),
        class((48.0, 240.0, 0), (2670, 180), (659_000, 3.0)),
        class((48.0, 200.0, 0), (1292, 20), (43_000, 3.0)),
        class((192.0, 960.0, 0), (384, 80), (126_000, 3.0)),
        limited(4, class((8.0, 40.0, 1000), (5371, 1100), (834_000, 3.0))),
        limited(2, class((12.0, 120.0, 1000), (688, 30), (834_000, 3.0))),
        limited(2, class((8.0, 16.0, 1000), (482, 230), (834_000, 3.0))),
        limited(2, class((8.0, 32.0, 1000), (415, 90), (834_000, 3.0))),
    ],
};

/// A mix that drifts: tasks need mostly CPU at first, then mostly memory, and at last some are large. It imitates no trace.
const DRIFT: Kind = Kind {
    name: "drift",
    share: 1.0,
    days: 0.5,
    initial: 0.0,
    machines: &[(60.0, 32.0, 128.0, 0), (60.0, 48.0, 96.0, 0)],
    classes: &[
        class((2.0, 2.0, 0), (500, 500), (2400, 0.8)),
        class((5.0, 6.0, 0), (500, 500), (2400, 0.8)),
        class((8.0, 12.0, 0), (500, 500), (2400, 0.8)),
        class((1.0, 10.0, 0), (500, 500), (2400, 0.8)),
        class((2.0, 22.0, 0), (500, 500), (2400, 0.8)),
        class((4.0, 36.0, 0), (400, 400), (2400, 0.8)),
        class((1.0, 3.0, 0), (600, 600), (2400, 0.8)),
        class((2.0, 7.0, 0), (600, 600), (2400, 0.8)),
        class((24.0, 88.0, 0), (230, 230), (2400, 0.8)),
    ],
};

/// Services with at most one replica per machine, of which the widest need most of the cell. It imitates no trace.
const ANTI_AFFINE: Kind = Kind {
    name: "anti-affine",
    share: 1.0,
    days: 1.0,
    initial: 0.6,
    machines: &[(120.0, 24.0, 96.0, 0)],
    classes: &[
        limited(1, class((1.0, 4.0, 0), (400, 10), (400_000, 0.8))),
        limited(1, class((2.0, 4.0, 0), (240, 8), (400_000, 0.8))),
        limited(1, class((2.0, 10.0, 0), (180, 30), (400_000, 0.8))),
        limited(1, class((4.0, 16.0, 0), (160, 40), (400_000, 0.8))),
        limited(1, class((6.0, 16.0, 0), (60, 20), (400_000, 0.8))),
    ],
};

/// A control: all tasks are alike, so any free slot is as good as another.
const UNIT: Kind = Kind {
    name: "unit",
    share: 1.0,
    days: 0.25,
    initial: 0.0,
    machines: &[(100.0, 8.0, 32.0, 0)],
    classes: &[class((1.0, 4.0, 0), (4000, 2000), (2400, 0.8))],
};

/// A control: only memory is scarce, and a machine holds some sixty tasks, as in Alibaba's trace of 2017.
const SMALL: Kind = Kind {
    name: "small",
    share: 1.0,
    days: 0.25,
    initial: 0.0,
    machines: &[(30.0, 96.0, 96.0, 0)],
    classes: &[
        class((0.5, 1.0, 0), (3000, 1000), (3600, 0.8)),
        class((0.5, 1.5, 0), (2000, 1000), (3600, 0.8)),
        class((1.0, 3.0, 0), (1000, 500), (3600, 0.8)),
    ],
};
