//! A scheduler outside of the master: what is left to it, and what happens when it fails.

use borgmaster_core::{BatchPlan, Mirror, ask};
use cell::live::view::{Answer, OptimizerStatus, Question};
use cell::live::{Choice, Done, Op, Proposal, Rejected, State, TryOut};
use serde_json::json;

use crate::local::Local;

const PATIENCE_MS: u64 = 2_000;

fn mirror(local: &Local) -> Mirror {
    Mirror::new(local.master.core.state().clone())
}

fn lives(local: &mut Local, patience_ms: u64) {
    local.ask(Op::Propose(mirror(local).sign_of_life(patience_ms))).expect("heard");
}

/// Returns a cell in which two tasks are left to a scheduler.
fn waiting() -> Local {
    let mut local = Local::newest();
    lives(&mut local, PATIENCE_MS);
    local.apply("web", json!({ "count": 2 })).expect("admitted");
    local
}

fn plan(local: &Local) -> BatchPlan {
    let batch = mirror(local).batch(local.master.core.state().now()).expect("tasks wait");
    batch.plan(|start, tasks, options| {
        scheduler::pass_on(start, tasks, options)
            .assignments
            .into_iter()
            .map(|it| (it, Choice::MakesWay))
            .collect()
    })
}

fn proposal(local: &Local, plan: BatchPlan) -> Proposal {
    mirror(local).propose(local.master.core.state().now(), plan, PATIENCE_MS).remove(0)
}

fn counts(local: &Local) -> OptimizerStatus {
    let Ok(Answer::Cell(cell)) = local.master.core.status(1, &Question::Cell) else {
        panic!("no answer")
    };
    cell.planning.and_then(|it| it.optimizer).expect("it was heard")
}

#[test]
fn a_plan_is_checked_counted_and_remembered() {
    let mut local = waiting();
    let (late, early) = (plan(&local), proposal(&local, plan(&local)));
    local.ask(Op::Kill { job: "web".to_owned(), indexes: Some([1].into()) }).unwrap();
    assert_eq!(
        proposal(&local, late).assignments.len(),
        1,
        "the scheduler leaves out what it knows to be impossible"
    );
    let forbidden =
        TryOut::new(local.master.core.state().clone()).operate("bob", &Op::Propose(early.clone()));
    assert!(matches!(forbidden, Err(Rejected::Forbidden { .. })));
    assert_eq!(local.ask(Op::Propose(early)), Ok(Done::Some { done: 1, rejected: 1 }));
    assert_eq!((counts(&local).plan_count, counts(&local).conflicted_count), (1, 1));
    let saved = State::from_bytes(&local.master.core.state().to_bytes()).unwrap();
    let why = ask::why(&saved, "web/0", &local.master.core.policy(), 1).unwrap();
    assert!(
        why.text.contains("the optimizer placed it there: this leaves better room"),
        "{}",
        why.text
    );
}

#[test]
fn the_master_places_after_the_patience_whether_the_scheduler_is_dead_behind_or_idle() {
    for (how, is_present) in [("dead", false), ("behind", false), ("idle", true)] {
        let mut local = waiting();
        let old = Proposal {
            index: local.master.core.state().index() - 2,
            ..mirror(&local).sign_of_life(PATIENCE_MS)
        };
        for step in 1..=21 {
            local.run_ms(100);
            assert!(step > 19 || local.count("web", "pending") == 2, "{how} at {step}");
            match how {
                "behind" => drop(local.ask(Op::Propose(old.clone()))),
                "idle" => lives(&mut local, PATIENCE_MS),
                _ => {}
            }
        }
        assert_eq!(
            (local.count("web", "pending"), counts(&local).is_present),
            (0, is_present),
            "{how}"
        );
    }
}

#[test]
fn a_scheduler_that_ends_hands_over_at_once_and_signs_of_life_are_not_logged() {
    let mut local = waiting();
    let index = local.master.core.state().index();
    assert!(local.ask(Op::Propose(mirror(&local).sign_of_life(u64::MAX))).is_err());
    lives(&mut local, 0);
    assert_eq!(local.master.core.state().index(), index);
    local.run_ms(20);
    assert_eq!(local.count("web", "pending"), 0);
}
