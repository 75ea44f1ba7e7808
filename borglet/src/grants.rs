//! Grants parts of a machine to single tasks: ports, a user, CPUs.
//!
//! In: what a task asks for. Out: what it gets, or why it cannot have it. A port counts as free
//! only if no other program of the machine listens on it either.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, TcpListener};
use std::ops::RangeInclusive;

use cell::borglet::{Incarnation, WantedTask};

use crate::folder::Grants;
use crate::limits::Paid;
use crate::users::Users;

/// Everything that can be granted, and the grants of each task.
#[derive(Debug)]
pub(crate) struct Granter {
    ports: RangeInclusive<u16>,
    /// `None`: all tasks run as the borglet's user.
    users: Option<Users>,
    cpus: BTreeSet<u32>,
    /// Port at which the next search begins. It moves on, so that a returned port is not reused at
    /// once.
    next_port: u16,
    given: BTreeMap<Incarnation, Grants>,
    /// Whether any task ever had its own CPUs. From then on the CPUs of all others have to be set.
    was_divided: bool,
}

impl Granter {
    pub(crate) fn new(
        ports: RangeInclusive<u16>,
        users: Option<Users>,
        cpus: BTreeSet<u32>,
    ) -> Self {
        let next_port = *ports.start();
        Self { ports, users, cpus, next_port, given: BTreeMap::new(), was_divided: false }
    }

    /// Notes what a task was granted before the borglet was restarted.
    pub(crate) fn found(&mut self, incarnation: Incarnation, given: Grants) {
        self.was_divided |= given.cpus.is_some();
        self.given.insert(incarnation, given);
    }

    /// Grants a task what it asks for. `is_free` says whether no other program listens on a port.
    ///
    /// # Errors
    /// What the machine has none left of, in words for users.
    pub(crate) fn give(
        &mut self,
        task: &WantedTask,
        is_free: impl Fn(u16) -> bool,
    ) -> Result<Grants, String> {
        let container = task.container.as_deref();
        let is_busy = |uid| self.given.values().any(|it| it.ids.is_some_and(|ids| ids.0 == uid));
        let user = self.users.as_mut().map(|users| users.of(task, is_busy));
        let mut given = user.transpose()?.unwrap_or_default();
        let is_paid = Paid::of(task).cpu || Paid::of(task).ram;
        for (name, &port) in container.map(|it| &it.ports).into_iter().flatten() {
            let port = match port {
                0 if !is_paid && self.is_left_for_paid(given.ports.len()) => {
                    return Err(format!(
                        "{name:?}: the ports that are left are for tasks with quota"
                    ));
                }
                0 => self.port(&given, &is_free).ok_or_else(|| {
                    let (from, to) = (self.ports.start(), self.ports.end());
                    format!("there is no free port for {name:?} in {from}-{to}")
                })?,
                port if self.holds_port(port) => {
                    return Err(format!(
                        "port {port} ({name}) belongs to another task on this machine"
                    ));
                }
                port if !is_free(port) => {
                    return Err(format!(
                        "port {port} ({name}) is used by another program on this machine"
                    ));
                }
                port => port,
            };
            given.ports.insert(name.clone(), port);
        }
        if container.is_some_and(|it| it.own_cpus) && Paid::of(task).cpu {
            given.cpus = Some(self.own_cpus(task)?);
            self.was_divided = true;
        }
        self.given.insert(task.incarnation, given.clone());
        Ok(given)
    }

    /// Takes back everything that a task was granted.
    pub(crate) fn take_back(&mut self, incarnation: Incarnation) -> Option<Grants> {
        self.given.remove(&incarnation)
    }

    /// Returns the CPUs that no task has to itself; `None` while no task ever had its own.
    pub(crate) fn shared_cpus(&self) -> Option<BTreeSet<u32>> {
        let own: BTreeSet<u32> = self
            .given
            .values()
            .filter_map(|given| given.cpus.as_ref())
            .flatten()
            .copied()
            .collect();
        self.was_divided.then(|| &self.cpus - &own)
    }

    /// Returns whether, with so many more in use, at most an eighth of the range of ports is free.
    fn is_left_for_paid(&self, more: usize) -> bool {
        let held = self.given.values().flat_map(|it| it.ports.values());
        let (held, all) = (held.filter(|it| self.ports.contains(it)).count(), self.ports.len());
        all >= 8 && held + more >= all - all / 8
    }

    fn holds_port(&self, port: u16) -> bool {
        self.given.values().any(|given| given.ports.values().any(|&held| held == port))
    }

    fn port(&mut self, given: &Grants, is_free: &impl Fn(u16) -> bool) -> Option<u16> {
        let from = self.next_port;
        let ports = (from..=*self.ports.end()).chain(*self.ports.start()..from);
        for port in ports {
            let is_own = given.ports.values().any(|&own| own == port);
            if !is_own && !self.holds_port(port) && is_free(port) {
                self.next_port =
                    if port == *self.ports.end() { *self.ports.start() } else { port + 1 };
                return Some(port);
            }
        }
        None
    }

    fn own_cpus(&self, task: &WantedTask) -> Result<BTreeSet<u32>, String> {
        let count = task.limit.cpu.0.div_ceil(1000).max(1);
        let free = self.shared_cpus().unwrap_or_else(|| self.cpus.clone());
        // At least one CPU is left for all other tasks.
        if (free.len() as u64) <= count {
            return Err(format!(
                "the task wants {count} CPUs to itself: {} are free, and one has to be left for others",
                free.len()
            ));
        }
        // Take the highest numbers: the machine does its own work on CPU 0.
        Ok(free.into_iter().rev().take(usize::try_from(count).unwrap_or(usize::MAX)).collect())
    }
}

/// Returns whether no program listens on a port, at any address of the machine.
pub(crate) fn is_port_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
}

/// Returns the numbers of the CPUs that this thread may use. They need not begin at 0 or be in a
/// row: some may be offline, or kept for other programs.
pub(crate) fn usable_cpus() -> std::io::Result<BTreeSet<u32>> {
    let usable = rustix::thread::sched_getaffinity(None)?;
    let all = (0..).zip(0..rustix::thread::CpuSet::MAX_CPU);
    Ok(all.filter(|&(_, index)| usable.is_set(index)).map(|(cpu, _)| cpu).collect())
}

#[cfg(test)]
mod tests {
    use rustix::thread::{CpuSet, sched_setaffinity};

    use std::sync::Arc;

    use cell::borglet::TaskKey;
    use cell::container::ContainerSpec;
    use cell::{MilliCpu, Resources};

    use super::*;

    fn task(incarnation: u64, cpu: u64, container: &str) -> WantedTask {
        let container: ContainerSpec = serde_json::from_str(container).unwrap();
        WantedTask {
            key: TaskKey { job: 1, index: 0 },
            incarnation: Incarnation(incarnation),
            name: "web/0".to_owned(),
            priority: 100,
            limit: Resources { cpu: MilliCpu(cpu), ..Resources::default() },
            gpu_devices: 0,
            user: "ann".to_owned(),
            command: Vec::new(),
            grace_ms: 0,
            latency_sensitive: false,
            stop_after_disconnect_ms: None,
            container: Some(Arc::new(container)),
            stop: None,
        }
    }

    fn granter() -> Granter {
        Granter::new(100..=102, None, (0..4).collect())
    }

    #[test]
    fn ports_are_given_once() {
        let mut granter = granter();
        let first = granter.give(&task(1, 1, r#"{"ports": {"a": 0, "b": 0}}"#), |_| true).unwrap();
        assert_eq!(first.ports.values().copied().collect::<Vec<_>>(), [100, 101]);
        let second = granter.give(&task(2, 1, r#"{"ports": {"a": 0}}"#), |_| true).unwrap();
        assert_eq!(second.ports["a"], 102);
        let full = granter.give(&task(3, 1, r#"{"ports": {"web": 0}}"#), |_| true).unwrap_err();
        assert!(full.contains("\"web\" in 100-102"), "{full}");
        granter.take_back(Incarnation(1));
        let again =
            granter.give(&task(4, 1, r#"{"ports": {"a": 0}}"#), |port| port != 100).unwrap();
        assert_eq!(again.ports["a"], 101);
    }

    #[test]
    fn the_last_ports_are_for_tasks_with_quota() {
        let mut granter = Granter::new(100..=107, None, (0..4).collect());
        let mut gets = |number, priority| {
            let task = WantedTask { priority, ..task(number, 1, r#"{"ports": {"a": 0}}"#) };
            granter.give(&task, |_| true).is_ok()
        };
        assert_eq!((0..9).filter(|&number| gets(number, 99)).count(), 7);
        assert!(gets(9, 100));
    }

    #[test]
    fn a_port_that_is_in_use_is_named() {
        let mut granter = granter();
        let taken = granter.give(&task(1, 1, r#"{"ports": {"web": 80}}"#), |_| false).unwrap_err();
        assert!(taken.contains("port 80 (web) is used by another program"), "{taken}");
        granter.give(&task(2, 1, r#"{"ports": {"web": 80}}"#), |_| true).unwrap();
        let taken = granter.give(&task(3, 1, r#"{"ports": {"web": 80}}"#), |_| true).unwrap_err();
        assert!(taken.contains("belongs to another task"), "{taken}");
    }

    #[test]
    fn cpus_are_known_by_their_numbers() {
        let last = usable_cpus().unwrap().pop_last().unwrap();
        let mut only = CpuSet::new();
        only.set(usize::try_from(last).unwrap());
        sched_setaffinity(None, &only).unwrap();
        assert_eq!(usable_cpus().unwrap(), [last].into());
    }

    #[test]
    fn own_cpus_leave_one_to_the_others() {
        let mut granter = granter();
        let free = WantedTask { priority: 99, ..task(9, 1500, r#"{"own_cpus": true}"#) };
        granter.give(&free, |_| true).unwrap();
        assert_eq!(granter.shared_cpus(), None);
        let own = granter.give(&task(1, 1500, r#"{"own_cpus": true}"#), |_| true).unwrap();
        assert_eq!(own.cpus, Some([2, 3].into()));
        assert_eq!(granter.shared_cpus(), Some([0, 1].into()));
        assert!(granter.give(&task(2, 1500, r#"{"own_cpus": true}"#), |_| true).is_err());
        granter.give(&task(3, 1000, r#"{"own_cpus": true}"#), |_| true).unwrap();
        assert_eq!(granter.shared_cpus(), Some([0].into()));
        // The other tasks get the returned CPUs.
        for incarnation in [1, 3] {
            granter.take_back(Incarnation(incarnation));
        }
        assert_eq!(granter.shared_cpus(), Some((0..4).collect()));
    }
}
