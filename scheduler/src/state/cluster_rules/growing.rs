//! The rules of a cluster whose pods are not known in advance.
//!
//! A new kind of pod may count for any rule, and bring rules of its own. Instead of updating all tallies, the owner names the
//! next pod to place, and only the few tallies that concern this pod are made.

use std::sync::{Arc, OnceLock};

use cell::TaskId;
use cell::kube::{LiveSpec, Pod};

use super::tallies::Tallies;
use super::{ClusterRules, Fixed, soft};
use crate::kube::cluster::{Cluster, TemplateIndex};
use crate::kube::inter_pod_affinity::selects;
use crate::state::occupancy::Occupancy;

impl ClusterRules {
    fn fixed_mut(&mut self) -> &mut Fixed {
        Arc::get_mut(&mut self.fixed).expect("the occupancy of a growing cluster has no clones")
    }
}

impl Occupancy {
    /// Gives a new or changed task, which has no place, the rules of its pod.
    pub(crate) fn describe_pod(&mut self, task: TaskId, spec: &LiveSpec) {
        let Some(rules) = &mut self.cluster else { return };
        let fixed = rules.fixed_mut();
        let template = fixed.cluster.live_template(spec);
        if template == fixed.tallies.checks.len() {
            fixed.tallies.checks.push(Vec::new());
            fixed.tallies.counted_in.push(Vec::new());
            fixed.focus = None;
        }

        let position = task.position as usize;
        fixed.templates.resize(fixed.templates.len().max(task.job.index() + 1), Vec::new());
        let of_job = &mut fixed.templates[task.job.index()];
        of_job.resize(of_job.len().max(position + 1), template);
        of_job[position] = template;
    }

    /// Makes the rules complete for one task. They may then be incomplete for any other task.
    pub(crate) fn focus_on(&mut self, task: TaskId) {
        let Some(rules) = &mut self.cluster else { return };
        let template = rules.template(task);
        let fixed = rules.fixed_mut();
        if fixed.focus.replace(template) == Some(template) {
            return;
        }

        let with_rules = templates_concerning(&fixed.cluster, template);
        fixed.tallies = Tallies::of(&mut fixed.cluster, &with_rules);
        let known_nodes = fixed.soft_rules.get().map(|earlier| earlier.nodes);
        let nodes = known_nodes.unwrap_or_else(|| soft::NodeSummary::of(&fixed.cluster));
        fixed.soft_rules = OnceLock::from(soft::Rules::of(&mut fixed.cluster, &with_rules, nodes));
        rules.counts = rules.fixed.tallies.empty();
        for (row, host) in self.hosts.iter().enumerate() {
            for &placed in &host.tasks {
                rules.count(placed, row, 1);
            }
        }
    }
}

/// Returns a template, and the others whose anti-affinities or preferences select its pods.
fn templates_concerning(cluster: &Cluster, template: TemplateIndex) -> Vec<TemplateIndex> {
    let pod = &cluster.templates[template].pod;
    let selects_pod = |owner: &Pod| {
        let preferences = owner.affinity.preferred.iter().chain(&owner.anti_affinity.preferred);
        let mut terms =
            preferences.map(|preference| &preference.term).chain(&owner.anti_affinity.required);
        terms.any(|term| selects(term, owner, pod, &cluster.namespaces))
    };
    (0..cluster.templates.len())
        .filter(|&other| other == template || selects_pod(&cluster.templates[other].pod))
        .collect()
}
