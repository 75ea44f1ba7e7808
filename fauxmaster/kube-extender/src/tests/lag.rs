//! Calls about objects that are still on their way through the watches.

use std::sync::Arc;
use std::sync::mpsc::channel;

use kube_watch::{Change, Update};

use super::*;
use crate::worker::{BATCH_SIZE, Call, Worker};

#[test]
fn a_call_waits_for_its_pod_and_for_a_new_node() {
    let (watch, updates) = channel();
    let send = |resource, change| watch.send(Update { resource, change }).unwrap();
    let mut pod = pod("web", 4);
    pod["metadata"]["resourceVersion"] = "7".into();
    for resource in 0..RECORDED_KINDS.len() {
        send(resource, Change::Watching);
    }
    for _heartbeat in 0..BATCH_SIZE {
        send(0, Change::Seen(node(0, 16)));
    }
    send(1, Change::Seen(pod.clone()));
    send(0, Change::Seen(node(1, 4)));

    let (caller, calls) = channel();
    let (reply, answer) = tokio::sync::oneshot::channel();
    let body = json!({"Pod": pod, "NodeNames": ["n0", "n1"]}).to_string();
    caller
        .send(Call {
            question: Arc::new(Question::parse(Verb::Filter, body.as_bytes()).unwrap()),
            reply,
        })
        .unwrap();
    drop(caller);
    let Bench { decider, .. } = Bench::new(options(named("best-fit")), &[], &[]);
    Worker::new(decider, Status::new(Duration::from_secs(60)).0, updates).run(&calls).unwrap();
    assert_eq!(answer.blocking_recv().unwrap().unwrap(), ["n1"]);
}
