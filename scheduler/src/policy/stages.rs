//! Makes the stages of a policy.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use cell::TaskId;

use super::{Base, Policy, Weighs};
use crate::dispatch::{DecisionTime, Dispatch, Schedulers, Serial, SharedState};
use crate::hooks::Hooks;
use crate::kube::Rejection;
use crate::kube_pass::driver::Driver;
use crate::kube_pass::extender::Extensions;
use crate::kube_pass::standing::Standing;
use crate::kube_pass::{self, Model};
use crate::loss::Objective;
use crate::maintain::{Autoscaler, Maintain, Rules};
use crate::pass::Setup;
use crate::peers::fragmentation::Fragmentation;
use crate::peers::{
    Peer, consolidate, dot_product, fgd, gpu_best_fit, gpu_clustering, gpu_packing, nomad,
    random_fit,
};
use crate::queue::Schedule;
use crate::score::judge::{Judge, Judged};
use crate::score::shape_fit::safety::Parts;
use crate::score::{RowScore, best_fit, e_pvm, hybrid};
use crate::speed::Speed;
use crate::stage::{
    Admit, LargestFirst, Listen, Order, Ordering, PendingLimit, Place, Preemption, QueueOrder,
    RandomVictims, Settings, Victims, YoungestVictims,
};
use crate::state::snapshot::Snapshot;

/// The options of a pass.
#[derive(Clone, Debug)]
pub struct PassOptions<'a> {
    /// The policy.
    pub policy: Policy,
    /// The order of the queue inside a priority.
    pub queue: QueueOrder,
    /// Seed for tie-breaks and samples.
    pub seed: u64,
    /// Switches for optimisations.
    pub speed: Speed,
    /// When to give up; `None` means never.
    pub pending_limit: Option<PendingLimit<'a>>,
}

/// The stages that the options of a run add to those of its policy.
#[derive(Clone, Copy, Debug, Default)]
pub struct Additions {
    /// The time that one server takes for each job; none by default.
    pub decision_time: DecisionTime,
    /// Omega's schedulers, in the place of that server.
    pub schedulers: Option<Schedulers>,
    /// Whether users take turns also where the queue is FIFO by default: under Kubernetes, and with their gangs.
    pub takes_turns: bool,
    /// Whether a pass in which users take turns goes on with the user who is next, and not with that of the oldest task.
    pub remembers_turns: bool,
    /// The rules of the autoscaler.
    pub autoscaling: Option<Rules>,
    /// Whether the owner calls [`Session::make_room`](crate::Session::make_room).
    pub migrates: bool,
}

/// The stages around [`Place`] that a policy has.
#[derive(Debug, Default)]
pub(crate) struct Stages {
    pub dispatch: Option<Box<dyn Dispatch>>,
    pub admit: Option<Arc<dyn Admit>>,
    pub order: Option<Arc<dyn Order>>,
    pub schedule: Option<Arc<dyn Schedule>>,
    pub preemption: Preemption,
    pub victims: Option<Arc<dyn Victims>>,
    pub objective: Option<Objective>,
    pub maintain: Vec<Box<dyn Maintain>>,
    pub listen: Option<Arc<dyn Listen>>,
}

impl Stages {
    fn of(policy: &Policy, snapshot: &Snapshot<'_>, seed: u64) -> Self {
        let by_size = (policy.ordering == Some(Ordering::LargestFirst))
            .then(|| Arc::new(LargestFirst::of(snapshot)));
        let with = |names| policy.hooks.clone().filter(|it| it.first_of(names).is_some());
        let victims: Option<Arc<dyn Victims>> = match policy.preemption {
            Preemption::Policy => with(&["victims"]).map(|hooks| hooks as _),
            // The model of kube-scheduler has its own rule, which is Kubernetes'.
            _ if policy.is_kubernetes() => None,
            Preemption::Borg | Preemption::Never => None,
            Preemption::Kubernetes => Some(Arc::new(YoungestVictims)),
            Preemption::Random => Some(Arc::new(RandomVictims { seed })),
        };
        Self {
            dispatch: None,
            admit: with(&["admit"]).map(|it| it as _),
            order: with(&["order"]).map(|it| it as _).or(by_size.clone().map(|it| it as _)),
            schedule: with(&["order", "schedule"]).map(|it| it as _).or(by_size.map(|it| it as _)),
            preemption: policy.preemption,
            victims,
            objective: policy
                .abilities()
                .weighs_losses
                .then(|| Objective::new(snapshot, policy.weighs == Weighs::VictimsAndWaiting)),
            maintain: with(&["reserve", "peak", "timer", "resize", "provision"])
                .map(|it| Box::new(it) as _)
                .into_iter()
                .collect(),
            listen: with(&["on_events"]).map(|it| it as _),
        }
    }

    pub(crate) fn add(&mut self, additions: Additions, snapshot: &Snapshot<'_>) {
        self.maintain.extend(additions.autoscaling.map(|it| Box::new(Autoscaler::new(it)) as _));
        if let Some(settings) = additions.schedulers {
            let (admit, order) = (self.admit.clone(), self.order.clone());
            let stage = SharedState::new(settings, snapshot.machine_count(), admit, order);
            self.dispatch = Some(Box::new(stage));
        } else if additions.decision_time != DecisionTime::default() {
            self.dispatch = Some(Box::new(Serial::new(additions.decision_time)));
        }
    }
}

impl<'a> PassOptions<'a> {
    /// Makes all stages of the policy.
    pub(crate) fn begin<'c: 'a>(
        &self,
        snapshot: Snapshot<'c>,
    ) -> (Box<dyn Place<'c> + 'a>, Stages) {
        let Self { ref policy, queue, seed, speed, pending_limit } = *self;
        let policy = &*policy.for_run();
        let stages = Stages::of(policy, &snapshot, seed);
        let (order, victims) = (stages.order.clone(), stages.victims.clone());
        let is_by_submission = policy.ordering.is_some();
        let may_preempt = policy.preemption != Preemption::Never;
        let options = Settings {
            queue,
            seed,
            speed,
            pending_limit,
            is_by_submission,
            order,
            victims,
            objective: stages.objective,
            may_preempt,
        };
        (policy.place(snapshot, options), stages)
    }
}

impl Policy {
    /// Returns the policy with a fresh state, which all passes and sessions of the result share. Without this call, each
    /// has its own.
    #[must_use]
    pub fn for_run(&self) -> Cow<'_, Self> {
        match self.hooks.as_ref().and_then(|it| it.for_run()) {
            Some(hooks) => Cow::Owned(Self { hooks: Some(Arc::new(hooks)), ..self.clone() }),
            None => Cow::Borrowed(self),
        }
    }

    fn place<'a, 'c: 'a>(
        &self,
        snapshot: Snapshot<'c>,
        options: Settings<'a>,
    ) -> Box<dyn Place<'c> + 'a> {
        let (weights, examine, judge_preempts) = (self.weights, self.examine, self.hooks.is_some());
        let judge = self.hooks.as_ref().and_then(Hooks::judge);
        let rescorer = judge.clone().filter(|judge| judge.reads_base());
        let draws_devices = matches!(self.base, Base::Own(_) | Base::Peer(Peer::RandomFit));
        let pass =
            Setup { snapshot, options, weights, examine, judge_preempts, draws_devices, rescorer };
        if let Some(judge) =
            judge.clone().filter(|judge| !judge.reads_base() && !matches!(self.base, Base::Kube(_)))
        {
            return pass.scored_by(Judged(judge));
        }
        match self.base {
            Base::Hybrid => pass.scored_by(hybrid::Hybrid),
            Base::BestFit => pass.scored_by(best_fit::BestFit),
            Base::EPvm => {
                let score = e_pvm::EPvm::new(pass.snapshot.machine_count());
                pass.scored_by(score)
            }
            Base::Peer(Peer::Nomad(fit)) => pass.scored_by(nomad::Nomad { fit }),
            Base::Peer(Peer::Fgd(descent)) => {
                let fragmentation = Fragmentation::of(&pass.snapshot);
                pass.scored_by(fgd::Fgd { fragmentation, descent })
            }
            Base::Peer(Peer::GpuBestFit) => pass.scored_by(gpu_best_fit::GpuBestFit),
            Base::Peer(Peer::Consolidate) => pass.scored_by(consolidate::Consolidate),
            Base::Peer(Peer::DotProduct) => pass.scored_by(dot_product::DotProduct),
            Base::Peer(Peer::GpuPacking) => pass.scored_by(gpu_packing::GpuPacking),
            Base::Peer(Peer::GpuClustering) => pass.scored_by(gpu_clustering::GpuClustering),
            Base::Peer(Peer::RandomFit) => pass.scored_by(random_fit::RandomFit),
            Base::Own(ref own) => own.0.begin(pass),
            Base::Kube(ref profile) => {
                let (model, Setup { snapshot, options, .. }) = (self.model(profile), pass);
                match &self.external {
                    Some(external) => Box::new(Driver::new(external, model, snapshot, &options)),
                    None => {
                        let extensions = Extensions::new(&snapshot, judge, options.victims.clone());
                        Box::new(Standing::new(model, snapshot, options, extensions))
                    }
                }
            }
        }
    }

    /// Returns why kube-scheduler's filters reject each node for a task, and its message; `None` if the policy has
    /// no such filters.
    pub(crate) fn rejections(
        &self,
        snapshot: &Snapshot<'_>,
        task: TaskId,
    ) -> Option<(Vec<Vec<Rejection>>, String)> {
        let Base::Kube(profile) = &self.base else { return None };
        kube_pass::rejections(self.model(profile), snapshot, task)
    }

    fn model<'p>(&self, profile: &'p crate::kube::Profile) -> Model<'p> {
        Model { profile, release: self.release, has_default_spreading: self.has_default_spreading }
    }
}

/// Any score, whose type is known only when the program runs.
#[derive(Clone)]
pub struct Own(Arc<dyn Begin>);

impl fmt::Debug for Own {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Own")
    }
}

/// Two are equal if they are the same one.
impl PartialEq for Own {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Own {
    pub(super) fn of(score: impl RowScore + Clone + Send + 'static) -> Self {
        Self(Arc::new(score))
    }

    pub(super) fn shape_fit(parts: Option<Parts>) -> Self {
        Self(Arc::new(ShapeFit(parts)))
    }

    pub(super) fn judge(&self) -> Option<Arc<dyn Judge>> {
        self.0.own_judge()
    }

    pub(super) fn learns(&self) -> bool {
        self.0.learns()
    }

    pub(super) fn parts(&self) -> Option<Parts> {
        self.0.parts()
    }
}

trait Begin: Send + Sync {
    fn begin<'a, 'c: 'a>(&self, pass: Setup<'a, 'c>) -> Box<dyn Place<'c> + 'a>;

    fn own_judge(&self) -> Option<Arc<dyn Judge>> {
        None
    }

    fn learns(&self) -> bool {
        false
    }

    fn parts(&self) -> Option<Parts> {
        None
    }
}

/// `shape-fit`, or with parts `shape-fit-2`.
struct ShapeFit(Option<Parts>);

impl Begin for ShapeFit {
    fn begin<'a, 'c: 'a>(&self, pass: Setup<'a, 'c>) -> Box<dyn Place<'c> + 'a> {
        pass.by_shapes(self.0)
    }

    fn learns(&self) -> bool {
        true
    }

    fn parts(&self) -> Option<Parts> {
        self.0
    }
}

impl<S: RowScore + Clone + Send + 'static> Begin for S {
    fn begin<'a, 'c: 'a>(&self, pass: Setup<'a, 'c>) -> Box<dyn Place<'c> + 'a> {
        pass.scored_by(self.clone())
    }

    fn own_judge(&self) -> Option<Arc<dyn Judge>> {
        self.judge().filter(|_| S::IS_JUDGED)
    }
}
