//! Holds requests back until the scheduler's cache has caught up with the stand-in.
//!
//! Answers and watch events take different connections, so either may arrive first. The scheduler would then decide
//! on a state that is past, and its decisions would depend on the load of the machine:
//!
//! - A binding waits until the pod's status patches were seen. See [`Api::is_early_binding`].
//! - The answer to the deletion of a victim waits until the deletion was seen. A preemptor is tried again as soon as
//!   its first victim is gone, and would take more victims for the room of those that it still believes to run. In a
//!   cluster it sees them as terminating, and waits.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::api::Api;
use super::https::Response;
use crate::kube::real::lock;

/// The condition is notified when the last untried or unbound pod has been decided, when a request is held, and after
/// each reading of the metrics.
pub(super) type Shared = (Mutex<Api>, Condvar);

/// Longest holds, should the metrics never confirm what a request waits for.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Holds {
    pub binding: Duration,
    pub deletion: Duration,
}

impl Holds {
    pub(super) fn answer(
        self,
        shared: &Shared,
        method: &str,
        target: &str,
        body: &[u8],
    ) -> Response {
        let mut api =
            hold(lock(&shared.0), &shared.1, self.binding, |api| api.is_early_binding(target));
        let stage = |api: &Api| (api.untried.is_empty(), api.unbound.is_empty());
        let (stage_before, deleted_before) = (stage(&api), api.sent.deleted);
        let response = api.answer(method, target, body);
        if stage(&api) != stage_before {
            shared.1.notify_all();
        }
        let deleted = api.sent.deleted;
        if deleted > deleted_before {
            drop(hold(api, &shared.1, self.deletion, |api| api.seen_deleted < deleted));
        }
        response
    }
}

fn hold<'a>(
    mut api: MutexGuard<'a, Api>,
    changed: &Condvar,
    longest: Duration,
    is_early: impl Fn(&Api) -> bool,
) -> MutexGuard<'a, Api> {
    if !longest.is_zero() && is_early(&api) {
        api.held_count += 1;
        changed.notify_all();
        (api, _) = changed
            .wait_timeout_while(api, longest, |api| is_early(api))
            .unwrap_or_else(PoisonError::into_inner);
        api.held_count -= 1;
    }
    api
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PODS: &str = "/api/v1/namespaces/lab/pods";
    const NEVER: Duration = Duration::from_secs(600);
    const HOLDS: Holds = Holds { binding: NEVER, deletion: NEVER };

    /// Returns a cluster whose pod 0 runs, and whose pod 1 waits.
    fn cluster() -> Shared {
        let mut api = Api::new(Vec::new(), "default-scheduler", false);
        for (id, node) in [Some("node"), None].into_iter().enumerate() {
            let metadata = json!({ "namespace": "lab", "name": format!("pod-{id}") });
            api.create(id, json!({ "metadata": metadata, "spec": { "nodeName": node } }));
        }
        (Mutex::new(api), Condvar::new())
    }

    /// Sends a request, and calls `confirm` once it is held. Fails if it is answered before that.
    fn send_held(shared: &Shared, method: &str, path: &str, confirm: impl FnOnce(&mut Api)) {
        let (answered, answer) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let body = br#"{"target": {"name": "node"}}"#;
                let response = HOLDS.answer(shared, method, &format!("{PODS}/{path}"), body);
                let _api = lock(&shared.0);
                answered.send(matches!(response, Response::Whole(200 | 201, _))).unwrap();
                shared.1.notify_all();
            });
            let waits = |api: &mut Api| {
                assert!(answer.try_recv().is_err(), "{method} {path} was not held");
                api.held_count == 0
            };
            confirm(&mut shared.1.wait_while(lock(&shared.0), waits).unwrap());
            shared.1.notify_all();
        });
        assert_eq!(answer.recv(), Ok(true));
        assert_eq!(lock(&shared.0).held_count, 0);
    }

    #[test]
    fn a_victim_is_deleted_at_once_and_the_answer_waits_until_that_was_seen() {
        send_held(&cluster(), "DELETE", "pod-0", |api| {
            assert_eq!((api.sent.deleted, api.write_count()), (1, 1));
            api.confirm(0, 1);
        });
    }

    #[test]
    fn a_binding_waits_until_the_pods_status_patch_was_seen() {
        let shared = cluster();
        HOLDS.answer(&shared, "PATCH", &format!("{PODS}/pod-1/status"), br#"{"status": {}}"#);
        send_held(&shared, "POST", "pod-1/binding", |api| {
            assert!(!api.is_bound(1));
            api.confirm(1, 0);
        });
        assert!(lock(&shared.0).is_bound(1));
    }
}
