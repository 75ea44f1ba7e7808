//! Examples of the messages about services, scaling, plans and releases.

use cell::directory::{Endpoint, GoneService, News, Scope, Service, ServiceNews, ServicePort};
use cell::live::view::{
    Action, Difference, JobPlan, Measure, Plan, Queue, QueuedJob, Version, Versions, WhyScale,
};
use cell::live::{Op, Rejected, ReleaseStep, Timestamp};
use proto::directory::ServicesQuery;
use proto::explain::JobQuery;
use proto::plan::{PlanQuery, PlannedJob};
use proto::reply::{Reply, Unserved};
use proto::status::Consistency;
use proto::web::{PlacementUsage, WebLogin, WebLoginQuery, WebPeer};
use proto::wire;
use serde_json::json;

use super::{Example, example, some, text};

fn news() -> News {
    let ports = [(text("http"), 20_001)].into();
    let (is_serving, is_terminating, is_unsure) = (true, true, true);
    let endpoint = Endpoint {
        index: 1,
        incarnation: 9,
        host: text("::1"),
        ports,
        is_serving,
        is_terminating,
        is_unsure,
    };
    let service = Service {
        user: text("ann"),
        job: text("blue"),
        name: text("web"),
        ports: vec![ServicePort {
            name: text("http"),
            number: Some(80),
            fixed: Some(81),
            public: Some(8080),
        }],
        has_affinity: true,
        is_headless: true,
        count: 3,
        endpoints: vec![endpoint],
    };
    News {
        cell: text("cc"),
        index: 7,
        is_mass_loss: true,
        is_whole: true,
        has_more: true,
        services: vec![ServiceNews { service, gone: vec![0, 2] }],
        gone: vec![GoneService { user: text("ann"), job: text("green") }],
    }
}

fn plan() -> Plan {
    let update = JobPlan {
        name: text("web"),
        change: Action::Update,
        uid: 1,
        version: 2,
        changed_by: some("ben"),
        fields: vec![Difference { field: text("count"), before: json!(2), after: json!(null) }],
        task_count: 3,
        restart_count: 4,
        at_once_count: 5,
        no_room_count: 6,
        victim_count: 7,
        refused: Some(Rejected::Ended(text("web"))),
    };
    let others = [Action::None, Action::New, Action::Stray, Action::Prune];
    let others = others.map(|change| JobPlan { name: text("db"), change, ..JobPlan::default() });
    Plan { jobs: others.into_iter().chain([update]).collect() }
}

fn rejected<T>() -> Reply<T> {
    Ok(Err(Rejected::Ended(text("web"))))
}

pub(super) fn all() -> Vec<Example> {
    let consistency = Consistency::Stale;
    let scope = Scope { users: vec![text("ann")], names: vec![text("web")], ..Scope::ALL };
    let spec =
        || serde_json::from_value(json!({ "name": "web", "priority": 1, "limit": {} })).unwrap();
    let jobs = vec![PlannedJob { spec: spec(), is_alloc_set: true }];
    let asked =
        PlanQuery { user: text("ann"), jobs, group: some("shop"), prunes: true, places: true };
    let versions = vec![Version { version: 2, by: some("ann"), at: Timestamp(5), spec: spec() }];
    let measure = Measure {
        field: text("scale.cpu"),
        target: text("60%"),
        measured: some("90%"),
        proposed: some("3"),
    };
    let why = WhyScale {
        at: Some(Timestamp(5)),
        count: 2,
        measures: vec![measure],
        decisions: vec![text("more")],
    };
    let waiting = QueuedJob {
        job: text("train"),
        user: text("ann"),
        priority: 100,
        partition: some("partition = gpu"),
        task_count: 4,
        reason: text("resources"),
        expected_start: Some(Timestamp(5)),
        reserved: vec![text("m1")],
    };
    let mut queue = Queue { jobs: vec![waiting], row_count: 1, index: 7, ..Queue::default() };
    queue.settings.discipline = some("easy");
    let mut extended = cell::live::ExtendedStatus::default();
    extended.rules = 4;
    extended.settings.insert(text("migration_moves_per_hour"), 60.into());
    examples![
        "ask-services": ServicesRequest = ServicesQuery { scope, follow: true, consistency },
        "news": News = news(),
        "op-scale": Op = Op::Scale { job: text("web"), count: 3, why: String::new() },
        "op-promote": Op = Op::Release { job: text("web"), step: ReleaseStep::Promote },
        "op-back-to": Op = Op::Release { job: text("web"), step: ReleaseStep::BackTo(7) },
        "ask-plan": PlanRequest = asked,
        "plan": PlanReply = Reply::Ok(Ok(plan())),
        "plan-rejected": PlanReply = rejected::<Plan>(),
        "plan-unserved": PlanReply = Reply::<Plan>::Err(Unserved::DiskFull),
        "ask-about-job": JobRequest = JobQuery { job: text("web"), consistency },
        "history": HistoryReply = Reply::Ok(Ok(Versions { versions })),
        "history-rejected": HistoryReply = rejected::<Versions>(),
        "history-unserved": HistoryReply = Reply::<Versions>::Err(Unserved::DiskFull),
        "why-scale": WhyScaleReply = Reply::Ok(Ok(why)),
        "why-scale-rejected": WhyScaleReply = rejected::<WhyScale>(),
        "why-scale-unserved": WhyScaleReply = Reply::<WhyScale>::Err(Unserved::DiskFull),
        "op-configure-queue": Op = Op::ConfigureQueue(queue.settings.clone()),
        "ask-queue": QueueRequest = proto::explain::QueueQuery { with_jobs: true, consistency },
        "queue": QueueReply = Reply::Ok(Ok(queue)),
        "queue-rejected": QueueReply = rejected::<Queue>(),
        "queue-unserved": QueueReply = Reply::<Queue>::Err(Unserved::DiskFull),
        "op-extended": Op = Op::from(cell::live::ExtendedOp::Set(extended.settings.clone())),
        "ask-extended": ExtendedRequest = proto::explain::ExtendedQuery { consistency },
        "extended": ExtendedReply = Reply::Ok(Ok(extended)),
        "extended-rejected": ExtendedReply = rejected::<cell::live::ExtendedStatus>(),
        "extended-unserved": ExtendedReply = Reply::<cell::live::ExtendedStatus>::Err(Unserved::DiskFull),
        "ask-web-login": WebLoginRequest = WebLoginQuery { user: text("ann"), for_metrics: true },
        "web-login": WebLoginReply = WebLogin { credential: text("a.b") },
        "ask-web-peer": WebPeerRequest = wire::WebPeerRequest {},
        "web-peer": WebPeerReply = WebPeer {
            url: some("http://127.0.0.1:7110"),
            is_leader: true,
            usage: vec![PlacementUsage { incarnation: 9, cpu_milli: 250, ram_bytes: 1 << 20 }],
        },
    ]
}
