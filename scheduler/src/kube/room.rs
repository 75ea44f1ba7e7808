//! Room that each node has for pods of a priority, if they preempt what they may.
//!
//! Most attempts at preemption find no victims, and a scheduler that stays would try thousands of
//! waiting pods in vain after each departure. Both ask here first, which costs two comparisons a
//! node.

use std::collections::BTreeMap;

use super::cluster::{Cluster, NodeIndex, ScalarIndex, Template};
use super::default_preemption::Rank;

/// CPU and memory of each node beside the pods that a priority cannot preempt.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rooms {
    by_priority: BTreeMap<i32, Level>,
}

#[derive(Clone, Debug)]
struct Level {
    free: Vec<[i64; 2]>,
    /// Position in the cluster's journal up to which `free` is current.
    seen: usize,
}

impl Rooms {
    /// Returns the room on each node for pods of a priority.
    pub(crate) fn of(&mut self, cluster: &Cluster, priority: i32) -> &[[i64; 2]] {
        let level = self.by_priority.entry(priority).or_insert_with(|| Level {
            free: (0..cluster.node_count()).map(|node| room(cluster, node, priority)).collect(),
            seen: cluster.journal.len(),
        });
        for &node in &cluster.journal[level.seen..] {
            level.free[node as usize] = room(cluster, node as usize, priority);
        }
        level.seen = cluster.journal.len();
        &level.free
    }
}

fn room(cluster: &Cluster, node: NodeIndex, priority: i32) -> [i64; 2] {
    let state = &cluster.nodes[node];
    let mut free = [state.allocatable.cpu, state.allocatable.memory];
    for (_, [cpu, memory]) in state.requests.iter().filter(|it| it.0 >= priority) {
        free = [free[0] - cpu, free[1] - memory];
    }
    free
}

/// Returns whether a pod may fit into this room. False is certain; true only says that CPU and
/// memory suffice.
#[inline(always)]
pub(crate) fn may_hold(free: [i64; 2], template: &Template) -> bool {
    (template.cpu <= free[0] || template.cpu <= 0)
        && (template.memory <= free[1] || template.memory <= 0)
}

/// Maximum number of kept tables of victims. Our choice: each takes half a megabyte for ten thousand
/// nodes.
const TABLES_MAX: usize = 128;

/// The requests of a pod, and its priority.
type Needs = (i32, [i64; 3], Vec<(ScalarIndex, i64)>);

/// Victims on each node for pods that only need room. Pods that ask for the same share a table, of
/// whatever job they are.
#[derive(Clone, Debug, Default)]
pub(crate) struct VictimTables {
    tables: BTreeMap<Needs, (u64, VictimTable)>,
    use_count: u64,
}

/// The rank of the preemption on each node. The victims are chosen once more on the node that wins.
#[derive(Clone, Debug, Default)]
pub(crate) struct VictimTable {
    pub entries: Vec<Entry>,
    /// Apart from the entries, because most nodes need no look at theirs.
    pub ranks: Vec<Rank>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Entry {
    /// Time on [`Cluster::clock`]; 0: never.
    pub computed_at: u32,
    /// Whether victims make enough room, and so have a rank.
    pub has_rank: bool,
    /// Whether pods are nominated for the node.
    pub is_awaited: bool,
}

impl VictimTables {
    /// Returns the table for a template.
    pub(crate) fn of(&mut self, cluster: &Cluster, template: &Template) -> &mut VictimTable {
        let needs = (
            template.pod.priority,
            [template.cpu, template.memory, template.ephemeral],
            template.scalar.clone(),
        );
        self.use_count += 1;
        let mut spare = VictimTable::default();
        if self.tables.len() >= TABLES_MAX && !self.tables.contains_key(&needs) {
            let oldest = self.tables.iter().min_by_key(|(_, (used, _))| *used);
            let oldest = oldest.map(|(needs, _)| needs.clone());
            spare = oldest.and_then(|needs| self.tables.remove(&needs)).map_or(spare, |it| it.1);
        }
        let (used, table) = self.tables.entry(needs).or_insert_with(|| {
            spare.entries.clear();
            spare.entries.resize(cluster.node_count(), Entry::default());
            spare.ranks.resize(cluster.node_count(), Rank::default());
            (0, spare)
        });
        *used = self.use_count;
        table
    }
}
