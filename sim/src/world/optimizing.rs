//! The optimiser as one more client, in every other seed: it follows a replica's log, plans with a budget of work, and
//! proposes. Now and then it is slow, dies, or moves a task as `borgcfg repack` would.

use borgmaster_core::{BatchPlan, Mirror};
use cell::live::{Destination, State};
use optimizer_search::budget::Budget;
use optimizer_search::online;

use super::*;

/// Number of the optimiser among the clients.
pub(super) const CLIENT: u32 = CLIENT_COUNT;

const PATIENCE_MS: u64 = 3_000;

/// The memory of the optimiser's process.
#[derive(Debug)]
pub(super) struct Optimizer {
    /// The replica that it follows.
    replica: u64,
    mirror: Mirror,
    plan: Option<BatchPlan>,
}

impl World {
    /// Lets the optimiser take a step. Returns the time until its next one; `None` if it has a request to send.
    pub(super) fn optimize(&mut self) -> Result<Option<u64>, String> {
        if self.clients[CLIENT as usize].has_script() {
            return Ok(None);
        }
        if self.random.random_range(0..200) == 0 {
            self.optimizer = None;
            self.trace.note(self.now, format_args!("the optimizer dies"));
            return Ok(Some(self.random.random_range(1_000..30_000)));
        }
        let Some(mut it) = self.follow_log()? else { return Ok(Some(500)) };
        let now = self.masters[&it.replica].clock(self.now);
        let mut ops = Vec::new();
        if let Some(plan) = it.plan.take() {
            ops.extend(it.mirror.propose(now, plan, PATIENCE_MS).into_iter().map(Op::Propose));
        } else if let Some(batch) = it.mirror.batch(now) {
            let gangs = batch.gangs();
            it.plan = Some(batch.plan(|start, tasks, options| {
                online::plan(start, tasks, &gangs, options, Budget::Steps(50), None)
            }));
            self.optimizer = Some(it);
            let longest = if self.random.random_range(0..20) == 0 { 2 * PATIENCE_MS } else { 250 };
            return Ok(Some(self.random.random_range(1..longest)));
        }
        if ops.is_empty() {
            ops.push(Op::Propose(it.mirror.sign_of_life(PATIENCE_MS)));
        }
        if self.random.random_range(0..4) == 0 {
            ops.extend(any_move(it.mirror.state(), &mut self.random));
        }
        self.clients[CLIENT as usize].set_script(ops);
        self.optimizer = Some(it);
        Ok(None)
    }

    /// Takes the optimiser out of the world and brings its copy up to date; `None` if it has to begin anew.
    fn follow_log(&mut self) -> Result<Option<Optimizer>, String> {
        let any = self.masters.keys().nth(self.random.random_range(0..self.masters.len())).copied();
        let known = self.optimizer.take();
        let Some(id) = known.as_ref().map(|it| it.replica).or(any) else { return Ok(None) };
        let Some(replica) = self.masters.get(&id).and_then(|it| it.replica.as_ref()) else {
            return Ok(None);
        };
        let state = replica.state();
        let mut it = known.unwrap_or_else(|| Optimizer {
            replica: id,
            mirror: Mirror::new(state.clone()),
            plan: None,
        });
        let index = it.mirror.state().index();
        let entries = (index <= state.index()).then(|| replica.node().payloads_from(index + 1));
        let Some(entries) = entries.flatten() else { return Ok(None) };
        for entry in entries {
            it.mirror.apply(&entry).map_err(|error| error.to_string())?;
        }
        if it.mirror.state().hash() != state.hash() {
            return Err(format!(
                "the optimizer's copy differs from replica {id} at entry {}",
                state.index()
            ));
        }
        Ok(Some(it))
    }
}

/// Draws a move, which the master refuses unless it is safe.
fn any_move(state: &State, random: &mut ChaCha8Rng) -> Option<Op> {
    let mut below = |count: usize| (count > 0).then(|| random.random_range(0..count));
    let count = state.cell().machines.len();
    let [from, machine] = [below(count)?, below(count)?].map(MachineId::from_index);
    let tasks = state.machine_at(from).tasks();
    let (incarnation, id) = tasks[below(tasks.len())?];
    Some(Op::Move { task: state.key(id), incarnation, to: Destination { machine, gpu_devices: 0 } })
}
