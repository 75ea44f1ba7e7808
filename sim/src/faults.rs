//! The list of faults, and the random choice among them.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// Messages are lost.
    Loss,
    /// Messages are held up, and overtaken by others.
    Delay,
    /// Messages are delivered twice.
    Repeat,
    /// A replica is cut off from the rest.
    Partition,
    /// A replica can send but not receive, or receive but not send.
    OneWayPartition,
    /// A replica, often the leader, is cut off from the other replicas, but still reaches clients
    /// and machines.
    SplitBrain,
    /// A replica dies and is started again; unsynced writes are lost.
    Crash,
    /// Like [`Fault::Crash`], but the last write that would have survived is torn, and lost too.
    TornWrite,
    /// All replicas die at once.
    PowerCut,
    /// A replica's disk writes slowly.
    SlowDisk,
    /// A replica's disk is full, so that writes fail.
    FullDisk,
    /// A replica's clock is wrong.
    ClockSkew,
    /// The clock of a replica, often the leader, jumps by up to two hours, and later back.
    ClockJump,
    /// A replica, often the leader, is frozen for a while and then continues as if nothing had
    /// happened.
    FrozenLeader,
    /// The leader hands over to another replica.
    Transfer,
    /// A machine is cut off from the network.
    MachineCutOff,
    /// A machine reboots.
    MachineReboot,
    /// A borglet is restarted while its tasks continue.
    BorgletRestart,
    /// A borglet's disk is full, so that no task can start. At times its journal cannot be written either.
    BorgletDiskFull,
    /// Every start fails on a machine, as if it lacked a shared file system.
    BrokenMachine,
    /// A client is restarted, and loses its session and its current request.
    ClientRestart,
    /// A client asks for more at once than a replica takes, and waits for no answer.
    Flood,
    /// Most machines are cut off at once.
    MassLoss,
    /// A replica takes a checkpoint, so that replicas that are far behind need it.
    Checkpoint,
    /// A replica is replaced by a new one, with an empty disk.
    Replacement,
}

impl Fault {
    /// All faults.
    pub const ALL: [Self; 25] = [
        Self::Loss,
        Self::Delay,
        Self::Repeat,
        Self::Partition,
        Self::OneWayPartition,
        Self::SplitBrain,
        Self::Crash,
        Self::TornWrite,
        Self::PowerCut,
        Self::SlowDisk,
        Self::FullDisk,
        Self::ClockSkew,
        Self::ClockJump,
        Self::FrozenLeader,
        Self::Transfer,
        Self::MachineCutOff,
        Self::MachineReboot,
        Self::BorgletRestart,
        Self::BorgletDiskFull,
        Self::BrokenMachine,
        Self::ClientRestart,
        Self::Flood,
        Self::MassLoss,
        Self::Checkpoint,
        Self::Replacement,
    ];

    /// Returns the fault's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Loss => "message loss",
            Self::Delay => "delay and reordering",
            Self::Repeat => "duplication",
            Self::Partition => "partition",
            Self::OneWayPartition => "one-way partition",
            Self::SplitBrain => "leader cut off with clients",
            Self::Crash => "crash, unsynced writes lost",
            Self::TornWrite => "crash, last write torn",
            Self::PowerCut => "all replicas crash",
            Self::SlowDisk => "slow disk",
            Self::FullDisk => "full disk",
            Self::ClockSkew => "clock skew",
            Self::ClockJump => "clock jump",
            Self::BrokenMachine => "machine fails every start",
            Self::FrozenLeader => "frozen leader",
            Self::Transfer => "leadership transfer",
            Self::MachineCutOff => "machine lost",
            Self::MachineReboot => "machine reboot",
            Self::BorgletRestart => "borglet restart",
            Self::BorgletDiskFull => "borglet disk full",
            Self::ClientRestart => "client restart",
            Self::Flood => "flood of requests",
            Self::MassLoss => "mass machine loss",
            Self::Checkpoint => "checkpoint",
            Self::Replacement => "replica replaced",
        }
    }

    /// Draws the next fault and its duration in milliseconds.
    pub(crate) fn draw(random: &mut ChaCha8Rng) -> (Self, u64) {
        let fault = Self::ALL[random.random_range(0..Self::ALL.len())];
        // A broken machine has to last until it is closed, and for some of its trials.
        let longest_ms = if fault == Self::BrokenMachine { 150_000 } else { 25_000 };
        (fault, random.random_range(500..longest_ms))
    }
}
