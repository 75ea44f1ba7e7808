//! The wire as of the first released version, `bf1e54f`. Programs of that version are still in use,
//! and they have to understand today's, and the other way round.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor, ReflectMessage, Value,
};
use proto::wire;

use crate::examples;

/// Calls that `bf1e54f` makes and answers.
const CALLS: [&str; 12] = [
    "Borglet.Link: stream of FromMaster, stream of FromBorglet",
    "Cell.Checkpoint: CheckpointRequest, stream of CheckpointReply",
    "Cell.Events: EventsRequest, stream of EventsReply",
    "Cell.Fits: FitsRequest, FitsReply",
    "Cell.Mutate: MutateRequest, MutateReply",
    "Cell.Replicas: ReplicasRequest, ReplicasReply",
    "Cell.Restore: stream of RestoreRequest, RestoreReply",
    "Cell.Status: StatusRequest, StatusReply",
    "Cell.Why: WhyRequest, WhyReply",
    "Node.Exec: stream of ExecInput, stream of ExecOutput",
    "Node.Logs: LogsRequest, stream of LogsPiece",
    "Node.Usage: UsageRequest, UsageReply",
];

/// Fields without which `bf1e54f` refused a message. Its programs leave out any other field whose
/// value is zero or empty.
const REQUIRED: &str = "\
     Add.address Add.client_address Add.id AddMachine.address AddMachine.spec CellStatus.hash \
     CellStatus.name CellStatus.settings CellStatus.tasks Configure.settings Death.failed \
     Death.finished Death.killed Done.job Done.plain Done.session Done.some Drain.machine End.how \
     Ended.end Ended.job Envelope.cell Envelope.from Envelope.to Event.ended Event.machine \
     Event.restored Event.submitted Event.task Event.updated ExecInput.start ExecInput.stdin \
     ExecInput.stdin_ends ExecOutput.exit ExecOutput.stderr ExecOutput.stdout ExitCause.kind \
     FitsReply.fits FitsReply.rejected FitsReply.unserved FitsRequest.consistency \
     FitsRequest.spec FromMachine.refusal FromMachine.report Job.name JobStatus.counts \
     JobStatus.kind JobStatus.name JobStatus.user Kill.job List.paging LogsPiece.stream \
     LogsRequest.task LogsRequest.user Machine.step MachineStatus.address MachineStatus.capacity \
     MachineStatus.down_since_ms MachineStatus.free_by_limits MachineStatus.free_by_reservations \
     MachineStatus.health MachineStatus.name MutateReply.done MutateReply.rejected \
     MutateReply.unserved MutateRequest.id MutateRequest.op Op.add_machines Op.configure Op.drain \
     Op.kill Op.open_session Op.remove_machine Op.repair Op.set_capabilities Op.set_quota \
     Op.submit Op.undo Op.update Paging.limit Quota.amounts Quota.band Quota.user \
     QuotaStatus.band QuotaStatus.used QuotaStatus.user Refusal.machine Refusal.reason \
     Rejected.answered Rejected.ended Rejected.forbidden Rejected.in_use Rejected.invalid \
     Rejected.more_than_the_cell Rejected.name_taken Rejected.no_session Rejected.nothing_to_undo \
     Rejected.quota Rejected.too_many_answers Rejected.unknown Remove.id RemoveMachine.machine \
     Repair.machine Replace.address Replace.client_address Replace.new Replace.old \
     ReplicaStatus.address ReplicaStatus.client_address ReplicaStatus.id ReplicaStatus.role \
     ReplicasReply.rejected ReplicasReply.replicas ReplicasReply.unserved ReplicasRequest.add \
     ReplicasRequest.list ReplicasRequest.remove ReplicasRequest.replace ReplicasRequest.transfer \
     ReplicasRequest.user Report.capacity Report.machine RequestId.sequence RequestId.session \
     RequestId.user Resources.gpu_count Resources.gpu_milli_each RestoreReply.rejected \
     RestoreReply.restored RestoreReply.unserved RestoreRequest.data RestoreRequest.start \
     Restored.hash SetCapabilities.user Start.command Start.task Start.user Status.cell \
     Status.job Status.jobs Status.machines Status.quota Status.spec Status.tasks \
     StatusReply.rejected StatusReply.status StatusReply.unserved StatusRequest.cell \
     StatusRequest.consistency StatusRequest.job StatusRequest.jobs StatusRequest.machines \
     StatusRequest.quota StatusRequest.spec StatusRequest.tasks Submit.spec Submitted.job \
     Task.died Task.evicted Task.exited Task.health Task.job Task.notified Task.scheduled \
     Task.started Task.task Task.unassigned TaskReport.exit TaskReport.state TaskStatus.limit \
     TaskStatus.name TaskStatus.phase TaskUsage.name ToMachine.machine ToMachine.poll \
     ToMachine.wanted Undo.job Unserved.busy Unserved.disk_full Unserved.not_in_log \
     Unserved.not_leader Update.spec Updated.job UsageReply.machine UsageRequest.user \
     WantedTask.limit WantedTask.name Why.phase Why.task WhyReply.rejected WhyReply.unserved \
     WhyReply.why WhyRequest.consistency WhyRequest.task";

/// Fields without which a message is refused that `bf1e54f` did not know.
const REQUIRED_LATER: [&str; 84] = [
    "Admit.member",
    "Assignment.choice",
    "Assignment.task",
    "BackTo.job",
    "Difference.after",
    "Difference.before",
    "ExecInput.resize",
    "Extended.json",
    "ExtendedReply.extended",
    "ExtendedReply.rejected",
    "ExtendedReply.unserved",
    "ExtendedRequest.consistency",
    "GoneService.job",
    "GoneService.user",
    "HistoryReply.rejected",
    "HistoryReply.unserved",
    "HistoryReply.versions",
    "Invitation.member",
    "Invite.member",
    "Invite.secret",
    "JobPlan.change",
    "JobPlan.name",
    "JobRequest.consistency",
    "JobRequest.job",
    "JoinReply.joined",
    "JoinReply.rejected",
    "JoinReply.unserved",
    "JoinRequest.member",
    "JoinRequest.secret",
    "Joined.cell",
    "Joined.roster",
    "Measure.field",
    "Member.key",
    "Member.name",
    "Members.roster",
    "MembersReply.members",
    "MembersReply.rejected",
    "MembersReply.unserved",
    "Move.task",
    "NextPass.machine",
    "Op.admit",
    "Op.back_to",
    "Op.configure_queue",
    "Op.extended",
    "Op.invite",
    "Op.move",
    "Op.need_proof",
    "Op.promote",
    "Op.propose",
    "Op.restart",
    "Op.revoke",
    "Op.scale",
    "PlanReply.plan",
    "PlanReply.rejected",
    "PlanReply.unserved",
    "PlanRequest.user",
    "Port.name",
    "Promote.job",
    "Queue.settings",
    "QueueReply.queue",
    "QueueReply.rejected",
    "QueueReply.unserved",
    "QueueRequest.consistency",
    "QueuedJob.job",
    "QueuedJob.reason",
    "QueuedJob.user",
    "Restart.job",
    "Revoke.member",
    "RunsRequest.job",
    "RunsRequest.user",
    "Scale.job",
    "Service.job",
    "Service.name",
    "Service.user",
    "ServiceNews.service",
    "ServicesRequest.consistency",
    "ServicesRequest.scope",
    "Stranger.address",
    "Version.spec",
    "Victim.task",
    "WebLoginRequest.user",
    "WhyScaleReply.rejected",
    "WhyScaleReply.unserved",
    "WhyScaleReply.why_scale",
];

/// Number of lines of `tests/wire.hex` in `bf1e54f`, and their checksum. New lines come after them.
const STORED: (usize, u64) = (112, 0x3179_5e8e_fa1f_4915);

fn calls(pool: &DescriptorPool) -> BTreeSet<String> {
    let part = |is_stream: bool, message: MessageDescriptor| {
        format!("{}{}", if is_stream { "stream of " } else { "" }, message.name())
    };
    let methods = pool.services().flat_map(|it| it.methods().collect::<Vec<_>>());
    let describe = |it: MethodDescriptor| {
        let request = part(it.is_client_streaming(), it.input());
        let reply = part(it.is_server_streaming(), it.output());
        format!("{}.{}: {request}, {reply}", it.parent_service().name(), it.name())
    };
    methods.map(describe).collect()
}

#[test]
fn every_call_is_still_answered() {
    let pool = DescriptorPool::decode(wire::DESCRIPTORS).unwrap();
    let calls = calls(&pool);
    let gone: Vec<_> = CALLS.iter().filter(|&&call| !calls.contains(call)).collect();
    assert!(gone.is_empty(), "bf1e54f uses {gone:#?}, today there are {calls:#?}");
}

/// `stored.rs` checks that today's programs send and read the stored examples. This test checks that
/// the examples are those of the released version.
#[test]
fn stored_examples_are_unchanged() {
    let lines = include_str!("../wire.hex").split_inclusive('\n').take(STORED.0);
    // FNV-1a.
    let checksum = lines.flat_map(str::bytes).fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    assert_eq!(checksum, STORED.1, "see `git diff bf1e54f -- proto/tests/wire.hex`");
}

/// Returns copies of a message that lack one field each, with the field's name.
fn shortened(message: &DynamicMessage) -> Vec<(String, DynamicMessage)> {
    let mut all = Vec::new();
    for (field, value) in message.fields() {
        let with = |value: Option<Value>| {
            let mut copy = message.clone();
            match value {
                Some(value) => copy.set_field(&field, value),
                None => copy.clear_field(&field),
            }
            copy
        };
        all.push((format!("{}.{}", message.descriptor().name(), field.name()), with(None)));
        if let Value::Message(inner) = value {
            let inner = shortened(inner).into_iter();
            all.extend(inner.map(|(name, inner)| (name, with(Some(Value::Message(inner))))));
        }
        for (i, item) in value.as_list().into_iter().flatten().enumerate() {
            for (name, item) in item.as_message().map(shortened).into_iter().flatten() {
                let mut items = value.as_list().unwrap().to_vec();
                items[i] = Value::Message(item);
                all.push((name, with(Some(Value::List(items)))));
            }
        }
    }
    all
}

#[test]
fn no_field_is_required_that_was_optional() {
    let pool = DescriptorPool::decode(wire::DESCRIPTORS).unwrap();
    let mut required = BTreeSet::new();
    for example in examples::all() {
        let name = format!("cellmanager.v1.{}", example.message);
        let message = pool.get_message_by_name(&name).unwrap();
        let message = DynamicMessage::decode(message, example.bytes.as_slice()).unwrap();
        for (field, message) in shortened(&message) {
            let bytes = message.encode_to_vec();
            // The example panics if the message is refused.
            if catch_unwind(AssertUnwindSafe(|| (example.is_read_from)(&bytes))).is_err() {
                required.insert(field);
            }
        }
    }
    let known: BTreeSet<&str> = REQUIRED.split(' ').chain(REQUIRED_LATER).collect();
    let new: Vec<_> = required.iter().filter(|it| !known.contains(it.as_str())).collect();
    assert!(new.is_empty(), "bf1e54f may leave out {new:#?}");
}
