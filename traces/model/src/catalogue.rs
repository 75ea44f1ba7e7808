//! The machine types that can be rented.

use cell::{Attributes, Cell, Machine, TaskState};

/// The label with the type of a Kubernetes node.
pub const INSTANCE_TYPE: &str = "node.kubernetes.io/instance-type";

/// A machine type.
#[derive(Clone, Debug)]
pub struct Listed {
    /// A machine of it, which has the type's name and its [terms](Machine::terms).
    pub machine: Machine,
    /// How many a replay begins with.
    pub count: u64,
    /// How many can be had.
    pub most: Option<u64>,
    /// The type as its column names it, which a label `type` does not change.
    pub type_name: String,
    /// The column `labels`.
    pub labels: Attributes,
    /// The most pods on a Kubernetes node of it.
    pub pods: Option<i64>,
}

impl Listed {
    /// Makes a type that is named as its machine says, without labels or a limit on pods.
    #[must_use]
    pub fn new(machine: Machine, count: u64, most: Option<u64>) -> Self {
        let type_name = machine.machine_type().to_owned();
        Self { machine, count, most, type_name, labels: Attributes::new(), pods: None }
    }
}

/// Returns the first of the types that has a name.
#[must_use]
pub fn find<'a>(types: &'a [Listed], name: &str) -> Option<&'a Listed> {
    types.iter().find(|listed| listed.type_name == name || listed.machine.machine_type() == name)
}

/// Returns a machine's own price, or else that of its type.
#[must_use]
pub fn price_of(types: &[Listed], machine: &Machine) -> Option<f64> {
    let name = machine.attributes.get(INSTANCE_TYPE).map_or(machine.machine_type(), String::as_str);
    machine.terms().price.or_else(|| find(types, name)?.machine.terms().price)
}

/// Gives a cell other machines, on none of which a task runs.
pub fn set_machines(cell: &mut Cell, machines: Vec<Machine>) {
    cell.machines = machines.into();
    for task in cell.jobs.iter_mut().flat_map(|it| it.tasks.iter_mut()) {
        (task.only_on, task.avoid) = Default::default();
        if task.is_running() {
            task.state = TaskState::Running { on: None };
        }
    }
}
