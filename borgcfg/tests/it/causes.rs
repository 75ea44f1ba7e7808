//! What the client does about a task's cause depends on the cause's code, and on its words only if the master is old.

use ::cell::live::view::PhaseKind;
use ::cell::live::view::cause::Cause;
use ::cell::live::view::extended::{ExtendedAnswer, ExtendedTaskStatus};
use ::cell::live::{Command, Entry, Op, State, Timestamp};
use serde_json::{Value, json};

use crate::cell::Said;
use crate::fake::{Fake, ScriptedJob};
use crate::retries::run;

const OLD_START_ERROR: &str = "ended: could not be started: no such file";
const OLD_DRAINED: &str = "its machine is drained";

/// Starts a master whose job `web` has one running task, and one pending task that has failed twice. Returns its address.
async fn master(sentence: &str, cause: Option<Cause>) -> String {
    let spec = json!({ "name": "web", "user": "ann", "priority": 0, "count": 2, "limit": {} });
    let op = Op::Submit { spec: serde_json::from_value(spec).unwrap(), is_alloc_set: false };
    let mut state = State::default();
    state.apply(1, &Entry { at: Timestamp(1), commands: vec![Command { request: None, op }] });

    let mut status = state.job_status("web").unwrap();
    status.counts.counts[PhaseKind::Pending as usize] = 1;
    status.counts.counts[PhaseKind::Running as usize] = 1;
    status.backing_off_count = 1;

    let mut task = state.task_status("web/0").unwrap();
    task.last_cause = Some(sentence.to_owned());
    task.failures = 2;

    let mut extended = ExtendedAnswer::default();
    if cause.is_some() {
        let additions =
            ExtendedTaskStatus { last_cause_details: cause, ..ExtendedTaskStatus::default() };
        extended.tasks.insert(task.name.clone(), additions);
    }
    let job = ScriptedJob { status, tasks: vec![task], extended };
    Fake { job: Some(job), ..Fake::default() }.serve().await.to_string()
}

/// Runs `wait` with a timeout that is over after the first look at the job.
async fn wait(master: &str) -> Said {
    run(master.to_owned(), &["wait", "web", "--within=1ms"]).await
}

async fn listed_cause(master: &str) -> Value {
    let status = run(master.to_owned(), &["status", "web", "--json"]).await.json();
    status["tasks"][0]["last_cause_details"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_start_ends_a_wait_however_it_is_worded() {
    let typed = Cause::StartError { error: "no such file".to_owned() };
    for (sentence, cause) in [("no luck", Some(typed)), (OLD_START_ERROR, None)] {
        let master = master(sentence, cause).await;
        let failure = wait(&master).await.failure(1);
        assert!(failure.trim_end().ends_with(&format!("web/0: {sentence}")), "{failure}");
        let expected = json!({ "code": "start-error", "error": "no such file" });
        assert_eq!(listed_cause(&master).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_of_a_drained_machine_is_not_waited_for_however_that_is_worded() {
    for (sentence, cause) in [("no luck", Some(Cause::OwnMachineDrained)), (OLD_DRAINED, None)] {
        let master = master(sentence, cause).await;
        wait(&master).await.out();
        assert_eq!(listed_cause(&master).await, json!({ "code": "own-machine-drained" }));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_words_of_a_cause_with_a_code_decide_nothing() {
    for sentence in [OLD_START_ERROR, OLD_DRAINED] {
        let master = master(sentence, Some(Cause::OutOfMemory)).await;
        let failure = wait(&master).await.failure(1);
        assert!(
            failure.contains("; `borgcfg why web/0`") && !failure.contains(sentence),
            "{failure}"
        );
    }
}
