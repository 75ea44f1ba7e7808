//! Counts of further tasks that would fit.

use borgmaster_core::ask;
use cell::JobKind;
use cell::live::view::{Fits, Why};
use cell::live::{Op, Rejected, Settings};
use proto::explain::FitsQuery;
use proto::reply::Reply;
use proto::status::Consistency;
use proto::wire;
use scheduler::Policy;
use tempfile::TempDir;

use crate::address::free_address;
use crate::client::{Daemon, Session, cell, connect, job, until};
use crate::files::checkpoint;
use crate::machines::Machines;
use crate::watch::explained;

async fn fits(address: &str, op: Op) -> Result<Fits, Rejected> {
    let Op::Submit { spec, is_alloc_set } = op else { panic!("{op:?}") };
    let query = FitsQuery { spec, is_alloc_set, consistency: Consistency::Linearizable };
    let message = wire::FitsRequest::try_from(query).unwrap();
    let reply = connect(address).await.fits(message).await.unwrap().into_inner();
    Reply::<Fits>::try_from(reply).unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_cell_counts_how_many_more_tasks_fit() {
    let (folder, address) = (TempDir::new().unwrap(), free_address());
    let _daemon = Daemon::alone(folder.path(), &address);
    let mut session = Session::open(&address, "admin").await;
    assert_eq!(fits(&address, job("more", 1)).await.unwrap().count, 0);
    let machines = Machines::start(3, &mut session, &address).await;
    // Each task needs 1 core and 1 GiB; each of the three machines has 4 cores and 4 GiB.
    until("all machines are up", || async {
        (fits(&address, job("more", 1)).await.unwrap().count == 12).then_some(())
    })
    .await;
    session.ask(&address, job("web", 2)).await.unwrap();
    let counts = until("two are placed", || async {
        let counts = fits(&address, job("more", 1)).await.unwrap();
        (counts.count == 10).then_some(counts)
    })
    .await;
    assert_eq!((counts.free_count, counts.victim_count, counts.is_at_least), (10, 0, false));
    assert_eq!(counts.stopped_by.iter().map(|it| it.host_count).sum::<u32>(), 3);
    until("they run", || async { (machines.alive() == ["web/0", "web/1"]).then_some(()) }).await;

    let mut inside = job("inside", 1);
    if let Op::Submit { spec, .. } = &mut inside {
        spec.alloc_set = Some("none".to_owned());
    }
    let error = fits(&address, inside).await.unwrap_err();
    assert!(matches!(&error, Rejected::Invalid { field, .. } if field == "alloc_set"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_cell_and_its_file_give_the_same_answers() {
    let (folder, address) = (TempDir::new().unwrap(), free_address());
    let _daemon = Daemon::alone(folder.path(), &address);
    let mut session = Session::open(&address, "admin").await;
    let settings = Settings {
        policy: "kube-default".to_owned(),
        ..cell(&address, Consistency::Linearizable).await.settings
    };
    session.ask(&address, Op::Configure(settings)).await.unwrap();
    let _machines = Machines::start(3, &mut session, &address).await;
    session.ask(&address, Op::RemoveMachine { machine: "m-1".to_owned() }).await.unwrap();
    // Each of the two remaining machines has 4 cores, and the job asks for 5.
    let mut huge = job("huge", 1);
    let Op::Submit { spec, .. } = &mut huge else { unreachable!("it submits") };
    spec.limit.cpu = Some(cell::MilliCpu(5_000));
    let spec = spec.clone();
    session.ask(&address, huge.clone()).await.unwrap();
    let why = until("both are up", || async {
        let why = explained(&address, "huge/0").await.unwrap();
        why.text.contains("\n2 machines: too little CPU free\n").then_some(why)
    })
    .await;
    assert_eq!((why.host_count, why.feasible_count, &why.next_pass), (2, 0, &None));
    let said = "0/2 nodes are available: 2 Insufficient cpu. no new claims to deallocate, \
                preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.";
    assert_eq!(why.kubernetes.as_deref(), Some(said));
    let counts = fits(&address, huge).await.unwrap();
    assert_eq!(counts.stopped_by.iter().map(|it| it.host_count).collect::<Vec<_>>(), [2]);

    let file = checkpoint(&address, None).await.unwrap();
    let policy = Policy::by_name("kube-default").unwrap();
    let then = file.state_at(why.index).unwrap();
    let then_why = ask::why(&then, "huge/0", &policy, 1).unwrap();
    // All but the words, which say for how long the task has waited.
    assert_eq!(Why { text: why.text.clone(), notes: why.notes.clone(), ..then_why }, why);
    let then = file.state_at(counts.index).unwrap();
    assert_eq!(ask::fits(&then, &spec, JobKind::Job, &policy, 1, 1_000).unwrap(), counts);
}
