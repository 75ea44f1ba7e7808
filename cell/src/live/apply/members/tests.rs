use crate::live::tests::{Cluster, ask, machine};
use crate::live::{
    Capability, Command, Done, Entry, KEY_CHAR_COUNT, Member, MemberChange, Op, Outcome, Rejected,
    Request, State, Timestamp,
};

fn text(letter: char) -> String {
    letter.to_string().repeat(KEY_CHAR_COUNT)
}

fn named(name: &str) -> Member {
    name.parse().unwrap()
}

/// A cell under version 2 of the rules, whose admin is ann.
struct Cell {
    state: State,
    sequence: u64,
}

impl Cell {
    fn new() -> Self {
        let mut cluster = Cluster::new();
        cluster.run(1000, Op::Adopt { rules: 2 }).0.unwrap();
        Self { state: cluster.state, sequence: 0 }
    }

    fn ask(&mut self, at: u64, user: &str, op: Op) -> Outcome {
        let Ok(Done::Session(session)) = ask(&mut self.state, 0, 1, user, Op::OpenSession) else {
            panic!("no session for {user}");
        };
        self.sequence += 1;
        let (user, sequence) = (user.to_owned(), self.sequence);
        let request = Some(Request { user, session, sequence, answered_below: 1 });
        let entry = Entry { at: Timestamp(at), commands: vec![Command { request, op }] };
        let outcome = self.state.apply(self.state.index() + 1, &entry).answers.remove(0).1;
        assert_eq!(self.state.faults(), []);
        outcome
    }

    fn change(&mut self, at: u64, user: &str, change: MemberChange) -> Outcome {
        self.ask(at, user, Op::Members(change))
    }

    fn invite(&mut self, secret: char, member: &str, uses: u32) {
        let (secret, member) = (text(secret), named(member));
        let change = MemberChange::Invite { secret, member, for_ms: 1_000, uses };
        self.change(10_000, "ann", change).unwrap();
    }

    /// Joins by an invitation, and returns the problem if that fails.
    fn join(&mut self, at: u64, secret: char, member: &str, key: char) -> Result<(), String> {
        let secret = Some(text(secret));
        let change = MemberChange::Admit { member: named(member), key: text(key), secret };
        let outcome = self.change(at, "invited", change);
        outcome.map(drop).map_err(|rejected| rejected.to_string())
    }
}

#[test]
fn an_invitation_lets_its_member_in_until_it_is_over_or_used_up() {
    let mut cell = Cell::new();
    cell.invite('s', "machine/m-1", 1);
    let unknown = "field `invitation`: is unknown, over or used up";
    assert_eq!(cell.join(10_500, 'x', "machine/m-1", 'k').unwrap_err(), unknown);
    let other = cell.join(10_500, 's', "machine/m-2", 'k').unwrap_err();
    assert_eq!(other, "field `invitation`: is for machine/m-1, not for machine/m-2");
    cell.join(10_500, 's', "machine/m-1", 'k').unwrap();
    // The answer may have been lost.
    cell.join(10_600, 's', "machine/m-1", 'k').unwrap();
    assert_eq!(cell.join(10_600, 's', "machine/m-1", 'l').unwrap_err(), unknown);
    cell.invite('t', "user/ben", 1);
    assert_eq!(cell.join(12_000, 't', "user/ben", 'b').unwrap_err(), unknown);
    assert_eq!(cell.state.roster().keys, [(text('k'), named("machine/m-1"))].into());

    // A machine that lost its disk gets a new key by a new invitation, and the old one is void.
    cell.invite('u', "machine/m-1", 1);
    cell.join(12_000, 'u', "machine/m-1", 'l').unwrap();
    assert_eq!(cell.state.roster().keys, [(text('l'), named("machine/m-1"))].into());
}

#[test]
fn a_fleet_joins_by_one_invitation_but_replaces_nobody() {
    let mut cell = Cell::new();
    cell.invite('s', "machine/", 2);
    cell.join(10_500, 's', "machine/m-1", 'a').unwrap();
    let taken = cell.join(10_500, 's', "machine/m-1", 'b').unwrap_err();
    assert!(taken.contains("is for new machines"), "{taken}");
    assert_eq!(
        cell.join(10_500, 's', "user/ann", 'b').unwrap_err(),
        "field `invitation`: is for machine/, not for user/ann"
    );
    cell.join(10_500, 's', "machine/m-2", 'b').unwrap();
    cell.join(10_500, 's', "machine/m-3", 'c').unwrap_err();
}

#[test]
fn whoever_is_revoked_is_out_with_all_keys_and_invitations() {
    let mut cell = Cell::new();
    cell.invite('s', "user/ben", 1);
    cell.join(10_100, 's', "user/ben", 'a').unwrap();
    let own = MemberChange::Admit { member: named("user/ben"), key: text('b'), secret: None };
    cell.change(10_100, "ann", own.clone()).unwrap();
    cell.invite('t', "user/ben", 1);
    assert_eq!(cell.state.roster().keys_of(&named("user/ben")).count(), 2);
    let revoke = || MemberChange::Revoke { member: named("user/ben") };
    assert!(matches!(cell.change(10_200, "ben", revoke()), Err(Rejected::Forbidden { .. })));
    cell.change(10_200, "ann", revoke()).unwrap();
    // A request of ben's may have been under way.
    assert!(matches!(cell.change(10_200, "ben", own), Err(Rejected::Forbidden { .. })));
    assert!(cell.state.roster().keys.is_empty() && cell.state.roster().invitations.is_empty());
    assert!(matches!(cell.change(10_200, "ann", revoke()), Err(Rejected::Unknown { .. })));
}

#[test]
fn a_revoked_machine_stays_out_until_it_is_invited_by_name() {
    let mut cell = Cell::new();
    let member = || named("machine/m-1");
    cell.invite('s', "machine/", 9);
    cell.join(10_100, 's', "machine/m-1", 'a').unwrap();
    cell.change(10_100, "ann", MemberChange::Revoke { member: member() }).unwrap();
    cell.state = State::from_bytes(&cell.state.to_bytes()).unwrap();
    assert!(cell.join(10_100, 's', "machine/m-1", 'b').unwrap_err().contains("was revoked"));
    let vouch = MemberChange::Admit { member: member(), key: text('a'), secret: None };
    assert!(cell.change(10_100, "ann", vouch).unwrap_err().to_string().contains("was revoked"));
    cell.invite('t', "machine/m-1", 1);
    cell.join(10_100, 't', "machine/m-1", 'b').unwrap();
}

#[test]
fn a_machine_takes_no_address_of_another() {
    let mut cell = Cell::new();
    cell.invite('s', "machine/", 2);
    cell.join(10_100, 's', "machine/m-1", 'a').unwrap();
    cell.join(10_100, 's', "machine/m-2", 'b').unwrap();
    let add = |name| Op::AddMachines { machines: vec![(machine(name).0, "here:1".to_owned())] };
    cell.ask(10_100, "machine/m-1", add("m-1")).unwrap();
    cell.ask(10_100, "machine/m-1", add("m-1")).unwrap();
    let refused = cell.ask(10_100, "machine/m-2", add("m-2")).unwrap_err().to_string();
    assert!(refused.contains("is that of machine \"m-1\""), "{refused}");
    cell.change(10_100, "ann", MemberChange::Revoke { member: named("machine/m-1") }).unwrap();
    // A revoked machine may be invited again, and then has its old address.
    cell.ask(10_100, "machine/m-2", add("m-2")).unwrap_err();
    cell.ask(10_100, "ann", Op::RemoveMachine { machine: "m-1".to_owned() }).unwrap();
    cell.ask(10_100, "machine/m-2", add("m-2")).unwrap();
}

#[test]
fn nobody_vouches_for_another_without_the_right_to() {
    let mut cell = Cell::new();
    let admit = |key| MemberChange::Admit { member: named("machine/m-1"), key, secret: None };
    assert!(matches!(
        cell.change(10_000, "ben", admit(text('k'))),
        Err(Rejected::Forbidden { .. })
    ));
    cell.change(10_000, "ann", admit(text('k'))).unwrap();
    // A second key could be that of somebody who plays the machine.
    cell.change(10_000, "ann", admit(text('l'))).unwrap_err();
    cell.change(10_000, "ann", admit("short".to_owned())).unwrap_err();

    // A machine speaks for itself alone.
    let add = |name: &str| Op::AddMachines { machines: vec![machine(name)] };
    cell.ask(10_000, "machine/m-1", add("m-1")).unwrap();
    for (user, op) in [
        ("machine/m-1", add("m-2")),
        ("machine/m-2", add("m-2")),
        ("machine/m-1", Op::Drain { machine: "m-1".to_owned() }),
    ] {
        assert!(matches!(cell.ask(10_000, user, op), Err(Rejected::Forbidden { .. })), "{user}");
    }
}

#[test]
fn members_and_rights_survive_in_a_saved_state() {
    let mut cell = Cell::new();
    cell.invite('s', "machine/", 7);
    cell.join(10_100, 's', "machine/m-1", 'a').unwrap();
    cell.change(10_100, "ann", MemberChange::NeedProof(true)).unwrap();
    let read = State::from_bytes(&cell.state.to_bytes()).unwrap();
    assert_eq!((read.roster(), read.hash()), (cell.state.roster(), cell.state.hash()));
    assert!(read.roster().needs_proof);
}

#[test]
fn the_right_to_change_machines_was_once_the_right_to_change_the_cell() {
    let mut cluster = Cluster::new();
    let give = |capabilities: &[Capability]| Op::SetCapabilities {
        user: "ben".to_owned(),
        capabilities: capabilities.iter().copied().collect(),
    };
    cluster.run(1000, give(&[Capability::Cell])).0.unwrap_err();
    cluster.run(1000, give(&[Capability::Machines])).0.unwrap();
    assert!(cluster.state.may("ben", Capability::Cell));
    cluster.run(1000, Op::Adopt { rules: 2 }).0.unwrap();
    assert!(cluster.state.may("ben", Capability::Cell));
    assert!(cluster.state.may("ben", Capability::ReadAll));
    cluster.run(1000, give(&[Capability::Machines])).0.unwrap();
    assert!(!cluster.state.may("ben", Capability::Cell));
    assert_eq!(cluster.state.faults(), []);
}
