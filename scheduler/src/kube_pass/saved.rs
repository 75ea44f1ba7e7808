//! Takes the model of kube-scheduler over a pause.

use std::collections::BTreeSet;

use cell::kube::Pod;

use super::World;
use crate::kube::{NodeIndex, PodIndex, TemplateIndex};
use crate::stage::{Renamed, SavedKube};

/// Nodes that pods have left, with the pods' templates.
pub(super) type Gone = BTreeSet<(NodeIndex, TemplateIndex)>;

impl World<'_> {
    pub(super) fn save(&self, gone: &Gone) -> SavedKube {
        let cluster = self.scheduler.cluster();
        // The latest pod of a template is the most likely to be in the next cell.
        let mut latest = vec![None; cluster.templates().len()];
        cluster.pods.iter().enumerate().for_each(|(pod, it)| latest[it.template] = Some(pod));
        let started = |&pod: &PodIndex| (pod, cluster.pod(pod).start);
        let nodes = || cluster.nodes.iter().enumerate();
        SavedKube {
            tasks: self.task_of.clone(),
            queue: self.scheduler.queue().save(),
            bound: nodes().map(|(_, it)| it.pods.iter().map(started).collect()).collect(),
            nominated: nodes()
                .flat_map(|(node, it)| it.nominated.iter().map(move |&pod| (node, pod)))
                .collect(),
            started_count: self.started_count,
            gone: gone.iter().map(|&(node, template)| (node, latest[template])).collect(),
        }
    }

    /// Returns the new number of each saved pod. Pods that are not there yet are made, in their order.
    pub(super) fn pods_of(
        &mut self,
        saved: &SavedKube,
        renamed: Renamed<'_>,
    ) -> Vec<Option<PodIndex>> {
        saved.tasks.iter().map(|&task| renamed(task).map(|task| self.pod(task))).collect()
    }

    /// Restores all but the places of the pods, which have them already.
    pub(super) fn restore(&mut self, saved: SavedKube, renamed: Renamed<'_>) -> Gone {
        let new = self.pods_of(&saved, renamed);
        for mut queued in saved.queue {
            let Some(pod) = new[queued.pod] else { continue };
            queued.pod = pod;
            self.waits(pod);
            self.scheduler.restore(queued);
        }
        self.started_count = saved.started_count;
        let cluster = self.scheduler.cluster_mut();
        for (node, bound) in saved.bound.into_iter().enumerate() {
            let bound = bound.into_iter().filter_map(|(pod, start)| Some((new[pod]?, start)));
            let bound: Vec<_> = bound.collect();
            cluster.reorder(node, bound.iter().map(|it| it.0));
            bound.into_iter().for_each(|(pod, start)| cluster.set_start(pod, start));
        }
        for (node, pod) in saved.nominated {
            new[pod].into_iter().for_each(|pod| cluster.nominate(pod, node));
        }
        // A pod that the cell no longer has is of a job for which no other pod waits, so only its room matters.
        let template = |(node, pod): (NodeIndex, Option<PodIndex>)| match pod.and_then(|it| new[it])
        {
            Some(pod) => (node, cluster.pod(pod).template),
            None => (node, cluster.template(&Pod::default(), false)),
        };
        saved.gone.into_iter().map(template).collect()
    }
}
