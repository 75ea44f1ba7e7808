//! Each invariant is given events that keep it, and then an event that breaks it.

use cell::cost::Series;
use cell::queue::Rack;
use cell::{Band, MachineId};
use scheduler::ClusterAutoscaler;
use traces_model::history::{ActEnd, TaskNumber};

use super::{Input, Invariants};
use crate::AfterEviction;
use crate::fixtures::{Fixture, SECOND_US};
use crate::metrics::event::{Event, TaskEvent};
use crate::records::EndCause;
use crate::tally::Load;

const TWO_RACKS: &str = "name,cpu,rack,partition a,4,r1,short b,4,r2,long";
const FOR_RENT: &str = "name,count,max,cpu,type,spot,price m,0,2,4,s,true,1 n,0,1,4,t,false,1";

/// Tells the invariants of events at a time that the test sets.
struct Script<'a> {
    invariants: Invariants<'a>,
    now_s: u64,
}

impl<'a> Script<'a> {
    fn new(fixture: &'a Fixture, up_count: u32) -> Self {
        let invariants = Invariants::new(Input {
            history: &fixture.history,
            options: &fixture.options,
            scenario: fixture.scenario.clone(),
            speed_classes: None,
            has_processor_tasks: false,
        });
        let mut script = Self { invariants, now_s: 0 };
        for machine in (0..up_count).map(MachineId) {
            script.tell(Event::MachineUp { machine, is_dedicated: false });
        }
        script
    }

    /// Tells of an event. No earlier event may have broken an invariant.
    fn tell(&mut self, event: Event<'_>) -> &mut Self {
        assert_eq!(self.invariants.violation(), None);
        self.invariants.hear(&event, self.now_s * SECOND_US);
        self
    }

    fn task(&mut self, number: TaskNumber, what: TaskEvent) -> &mut Self {
        self.tell(Event::Task { number, band: Band::Production, load: Load::default(), what })
    }

    fn assign(&mut self, number: TaskNumber, row: u32) -> &mut Self {
        self.task(number, TaskEvent::Assigned { machine: MachineId(row), is_given: false })
    }

    fn start(&mut self, number: TaskNumber, row: u32) -> &mut Self {
        self.assign(number, row).task(number, TaskEvent::StoppedWaiting);
        self.task(number, TaskEvent::Started)
    }

    fn stop(&mut self, number: TaskNumber, cause: EndCause) -> &mut Self {
        self.task(
            number,
            TaskEvent::Stopped { cause, machine: MachineId(0), pause_us: 0, lost_us: 0 },
        )
    }

    fn wait(&mut self, seconds: u64) -> &mut Self {
        self.tell(Event::InstantEnds { next_us: (self.now_s + seconds) * SECOND_US });
        self.now_s += seconds;
        self
    }

    #[track_caller]
    fn is_broken(&self, expected: &str) {
        let violation = self.invariants.violation().unwrap_or("no violation");
        assert!(violation.contains(expected), "{violation}");
    }
}

#[test]
fn a_placement_must_fit_unless_the_trace_gives_it() {
    let fixture = Fixture::new("name,cpu a,4", "submit,duration,cpu,tasks 0,9,2,4");
    Script::new(&fixture, 1)
        .start(0, 0)
        .start(1, 0)
        .task(2, TaskEvent::Assigned { machine: MachineId(0), is_given: true })
        .assign(3, 0)
        .is_broken("is charged 8000 milli-cores of 4000");
}

#[test]
fn a_placement_must_obey_the_hard_rules() {
    let fixture = Fixture::new(TWO_RACKS, "submit,duration,cpu,nodes,partition 0,9,2,2,short");
    Script::new(&fixture, 0).assign(0, 0).is_broken("which is down");
    Script::new(&fixture, 2).assign(0, 1).is_broken("its constraints forbid");
    Script::new(&fixture, 2).assign(0, 0).assign(1, 0).is_broken("2 tasks in one machine");
    Script::new(&fixture, 2).start(0, 0).tell(Event::MachineDown(MachineId(0))).is_broken("stays");
}

#[test]
fn a_gang_starts_whole_and_in_its_rack() {
    let mut fixture = Fixture::new(TWO_RACKS, "submit,duration,cpu,nodes 0,9,2,2");
    fixture.scenario.queueing.rack = Some(Rack::Required);
    Script::new(&fixture, 2).task(1, TaskEvent::Submitted).start(0, 0).wait(1).is_broken("without");
    Script::new(&fixture, 2).start(0, 0).start(1, 1).wait(1).is_broken("needs one rack");
}

#[test]
fn a_drain_keeps_the_disruption_budget_and_a_failure_need_not() {
    let mut fixture = Fixture::new(TWO_RACKS, "submit,duration,cpu,tasks 0,9,1,3");
    fixture.history.cell.jobs[0].max_disrupted = Some(1);
    let mut script = Script::new(&fixture, 1);
    script.start(0, 0).start(1, 0).start(2, 0);
    script.stop(0, EndCause::Drained).task(0, TaskEvent::Submitted);
    script.stop(1, EndCause::MachineFailed).task(1, TaskEvent::Submitted);
    script.stop(2, EndCause::Drained).is_broken("3 tasks of its job are disrupted");
}

#[test]
fn rentals_follow_the_supply_and_the_demand() {
    let mut fixture = Fixture::new(FOR_RENT, "submit,duration,cpu,tasks 0,9,1,2");
    fixture.scenario.autoscaler = Some(ClusterAutoscaler::NodeGroups);
    let supply = Series(vec![(0, 2.0), (5 * SECOND_US, 1.0)]);
    fixture.scenario.spot_supply = std::sync::Arc::new([("s".to_owned(), supply)].into());
    Script::new(&fixture, 2).wait(5).wait(1).is_broken("2 spot machines of type s are up, of 1");
    Script::new(&fixture, 0)
        .task(0, TaskEvent::Submitted)
        .wait(600)
        .wait(600)
        .is_broken("not rented");

    let dedicated = Event::MachineUp { machine: MachineId(0), is_dedicated: true };
    Script::new(&fixture, 0).tell(dedicated).start(0, 0).assign(1, 0).is_broken("own machine");
    Script::new(&fixture, 0)
        .tell(dedicated)
        .start(0, 0)
        .stop(0, EndCause::Preempted)
        .is_broken("nobody");
}

#[test]
fn work_counts_by_speed_without_pauses_and_without_what_was_lost() {
    let mut fixture = Fixture::new(TWO_RACKS, "submit,duration,cpu 0,100,1");
    fixture.options.after_eviction = AfterEviction::Restart;
    let mut script = Script::new(&fixture, 1);
    script.start(0, 0).wait(30).stop(0, EndCause::Preempted);
    script.start(0, 0).task(0, TaskEvent::SpeedSet(2.0)).task(0, TaskEvent::Paused(10 * SECOND_US));
    script.wait(50).stop(0, EndCause::Finished);
    let end = Some(ActEnd::Finish);
    script.task(0, TaskEvent::SegmentEnded { end, work_us: 100 * SECOND_US, active_us: 0 });
    script.is_broken("has done 80000000 µs of work, not 100000000");
}

#[test]
fn a_drain_ends_neither_early_nor_late() {
    let mut fixture = Fixture::new(TWO_RACKS, "submit,duration,cpu 0,9,1 0,9,1");
    fixture.history.cell.jobs[1].tasks[0].limit.cpu.0 = 9000;
    let mut script = Script::new(&fixture, 2);
    script.task(0, TaskEvent::Submitted).tell(Event::Drained).is_broken("never ends");

    let mut script = Script::new(&fixture, 2);
    script.task(1, TaskEvent::Submitted).tell(Event::Drained);
    script.wait(86_409).tell(Event::Drained).is_broken("has waited 86400 s");
}

#[test]
fn a_bound_is_not_above_its_result() {
    let fixture = Fixture::new(TWO_RACKS, "submit,duration,cpu 0,9,1");
    let metrics = crate::metrics::Metrics::of_cell(&[("cost", 1.0), ("cost_lower_bound", 2.0)]);
    Script::new(&fixture, 0).tell(Event::Reported(&metrics)).is_broken("`cost_lower_bound` is 2");
}
