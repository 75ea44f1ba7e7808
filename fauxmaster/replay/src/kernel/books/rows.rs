//! The rows that an observer gets for its tables. A job in a pool has a row for each processor, if the observer wants that.

use cell::MachineId;
use traces_model::events::{Happened, TaskEventKind};
use traces_model::history::TaskNumber;

use crate::kernel::Kernel;
use crate::progress::Progress;
use crate::records::{
    AttemptRecord, EndCause, FinalState, RentalRecord, ReturnCause, TaskRecord, seconds,
};

impl Kernel<'_, '_> {
    pub(super) fn write_event_rows(&mut self, number: TaskNumber, event: Happened) {
        let history = self.setup.history;
        let width = self.width(number);
        let Some(pool) = self.books.pool.as_mut().filter(|_| self.books.watch.wants_processors())
        else {
            let machine = event.machine.map(|id| history.cell.machine(id).name.as_str());
            return self.books.watch.task_event(
                event,
                (self.setup.life(event.task).key.index, machine),
                history,
            );
        };

        if event.kind == TaskEventKind::Schedule {
            pool.take(number, width);
        }
        for (index, node) in (0..width).zip(pool.nodes_of(number)) {
            let node = event.machine.and(node).map(|node| history.nodes[node].name.as_str());
            self.books.watch.task_event(event, (index, node), history);
        }
    }

    pub(super) fn write_task_rows(&mut self, number: TaskNumber, state: FinalState) {
        let record = self.task_record(number, state);
        let Some(pool) = self.books.pool.as_ref().filter(|_| self.books.watch.wants_processors())
        else {
            return self.books.watch.task_ended(record);
        };

        for (task_index, node) in (0..self.width(number)).zip(pool.nodes_of(number)) {
            let machine = node.map(|node| self.setup.history.nodes[node].name.clone());
            self.books.watch.task_ended(TaskRecord {
                task_index,
                machine,
                requested_cpu: 1.0,
                ..record.clone()
            });
        }
    }

    /// Writes the attempt that has brought a task to this progress. Without a cause, the attempt outlasts the replay.
    pub(in crate::kernel) fn write_attempt_rows(
        &mut self,
        number: TaskNumber,
        start_us: u64,
        progress: &Progress,
        cause: Option<EndCause>,
        preemptor: Option<TaskNumber>,
    ) {
        if !self.books.keeps_ledger || !self.books.watch.wants_attempts_and_rentals() {
            return;
        }

        let history = self.setup.history;
        let task = &self.tasks[number];
        let attempt = task.log.attempt;
        let preemptor_job_id = preemptor.map(|preemptor| {
            self.record.jobs.of_task(&self.setup, &self.tasks, preemptor).id.clone()
        });
        let record = AttemptRecord {
            job_id: self.record.jobs.of_task(&self.setup, &self.tasks, number).id.clone(),
            task_index: self.setup.life(number).key.index,
            machine: task.log.machine.map(|id| history.cell.machine(id).name.clone()),
            queued: seconds(attempt.queued_us),
            placed: seconds(attempt.placed_us),
            start: seconds(start_us),
            end: cause.map(|_| seconds(self.now_us)),
            cause: cause.map_or("running", EndCause::name),
            work_done: seconds(progress.work_done_us().saturating_sub(attempt.work_before_us)),
            lost_work: seconds(task.log.lost_us - attempt.lost_before_us),
            requested_cpu: task.load.milli_cpu as f64 / 1e3,
            requested_memory: task.load.bytes,
            requested_gpus: task.load.milli_gpu as f64 / 1e3,
            band: task.band,
            preemptor_job_id,
            preemptor_task_index: preemptor.map(|preemptor| self.setup.life(preemptor).key.index),
        };
        let Some(pool) = self.books.pool.as_ref().filter(|_| self.books.watch.wants_processors())
        else {
            return self.books.watch.attempt_ended(record);
        };

        for (task_index, node) in (0..self.width(number)).zip(pool.nodes_of(number)) {
            let machine = node.map(|node| history.nodes[node].name.clone());
            self.books.watch.attempt_ended(AttemptRecord {
                task_index,
                machine,
                requested_cpu: 1.0,
                ..record.clone()
            });
        }
    }

    /// Writes the current rental of a machine. Without a cause, the rental outlasts the replay.
    pub(in crate::kernel) fn write_rental_row(
        &mut self,
        id: MachineId,
        cause: Option<ReturnCause>,
    ) {
        let Some(rental) =
            self.machines.rental(id).filter(|_| self.books.watch.wants_attempts_and_rentals())
        else {
            return;
        };
        let model = self.setup.history.machine_model(id);
        let terms = model.terms();
        self.books.watch.rental_ended(RentalRecord {
            machine: self.setup.history.cell.machine(id).name.clone(),
            machine_type: model.machine_type().to_owned(),
            requested: seconds(rental.requested_us),
            ready: self.machines.is_up(id).then(|| seconds(rental.ready_us)),
            returned: cause.map(|_| seconds(self.now_us)),
            cause: cause.map_or("rented", ReturnCause::name),
            price: terms.price,
            spot: terms.is_spot,
        });
    }

    fn task_record(&mut self, number: TaskNumber, final_state: FinalState) -> TaskRecord {
        let cell = &self.setup.history.cell;
        let task = &self.tasks[number];
        TaskRecord {
            job_id: self.record.jobs.of_task(&self.setup, &self.tasks, number).id.clone(),
            task_index: self.setup.life(number).key.index,
            submission_time: seconds(task.arrived_us),
            starting_time: task.log.started_us.map(seconds),
            finish_time: final_state.has_ended().then(|| seconds(self.now_us)),
            waiting_time: task.log.started_us.map(|us| seconds(us - task.arrived_us)),
            queued_time: seconds(task.log.waited_us),
            execution_time: seconds(task.ran_in_all_us(self.now_us)),
            final_state,
            machine: task.log.machine.map(|id| cell.machine(id).name.clone()),
            user: cell.users[cell.job(self.tasks.id(number).job).user.index()].clone(),
            band: task.band,
            initial: task.log.is_initial,
            requested_cpu: task.load.milli_cpu as f64 / 1e3,
            requested_memory: task.load.bytes,
            requested_gpus: task.load.milli_gpu as f64 / 1e3,
            preemptions: task.log.preemptions,
            evictions: task.log.evictions,
            lost_work: seconds(task.log.lost_us),
            job_key: self.setup.life(number).key.job,
        }
    }
}
