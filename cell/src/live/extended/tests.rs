use serde_json::json;

use super::*;
use crate::file::CellFile;
use crate::live::{Command, Entry, Needs, Op, Outcome, Settings, Timestamp};

fn set(changes: Value) -> Op {
    ExtendedOp::Set(serde_json::from_value(changes).unwrap()).into()
}

fn entry(op: Op) -> Entry {
    Entry { at: Timestamp(1), commands: vec![Command { request: None, op }] }
}

fn run(state: &mut State, op: Op) -> Outcome {
    state.apply(state.index() + 1, &entry(op)).answers.remove(0).1
}

fn under(rules: u32) -> State {
    let mut state = State::new(Settings::default());
    run(&mut state, Op::Adopt { rules }).unwrap();
    state
}

#[test]
fn a_setting_needs_rules_4_and_leaves_the_others() {
    let moves = || set(json!({ "migration_moves_per_hour": 7 }));
    assert!(run(&mut under(3), moves()).unwrap_err().to_string().contains("some replicas"));
    let mut state = under(4);
    run(&mut state, moves()).unwrap();
    run(&mut state, set(json!({ "migration_lost_ms_max": 5 }))).unwrap();
    let mut all = json!(ExtendedSettings::default().by_name());
    all["migration_moves_per_hour"] = json!(7);
    all["migration_lost_ms_max"] = json!(5);
    all["batch_silent_after_ms"] = json!(state.settings().silent_after_ms);
    assert_eq!(json!(state.extended_status().settings), all);
    for wrong in [json!(-1), json!(1.5), json!("7"), json!(null), json!(1_000_001)] {
        let changes = json!({ "migration_lost_ms_max": 6, "migration_moves_per_hour": wrong });
        let error = run(&mut state, set(changes)).unwrap_err().to_string();
        assert!(error.contains("settings.migration_moves_per_hour"), "{error}");
    }
    assert!(run(&mut state, set(json!({ "migration": 1 }))).is_err());
    assert_eq!(json!(state.extended_status().settings), all);
}

#[test]
fn every_setting_has_its_rules_and_can_be_set_by_its_name() {
    let defaults = ExtendedSettings::default();
    assert!(defaults.by_name().keys().all(|it| ExtendedSettings::rules_of(it).is_some()));
    assert_eq!(defaults.with(&defaults.by_name()), Ok(defaults));
}

#[test]
fn a_file_whose_log_adopts_unknown_rules_is_refused() {
    let mut bytes = Vec::new();
    crate::file::write(&mut bytes, &under(4), [(2, Some(entry(Op::Adopt { rules: 99 })))], 2)
        .unwrap();
    let error = CellFile::read(&bytes[..]).unwrap_err().to_string();
    assert!(error.contains("format 99 is newer"), "{error}");
}

#[test]
fn settings_are_hashed_and_saved_without_their_defaults() {
    let (mut state, mut plain) = (under(4), under(4));
    run(&mut state, set(json!({ "migration_moves_per_hour": 7 }))).unwrap();
    run(&mut plain, set(json!({ "migration_moves_per_hour": 0 }))).unwrap();
    assert_ne!(state.hash(), plain.hash());
    assert!(plain.saved_extended().is_none());
    let saved = json!({ "settings": { "migration_moves_per_hour": 7 } });
    assert_eq!(json!(state.saved_extended()), saved);
    assert_eq!(State::from_bytes(&state.to_bytes()).unwrap().extended, state.extended);

    // A program that knows only `Op` reads such a file, and applies its log.
    let (mut bytes, next) = (Vec::new(), entry(set(json!({ "migration_lost_ms_max": 5 }))));
    crate::file::write(&mut bytes, &state, [(3, Some(&next))], 3).unwrap();
    assert!(String::from_utf8_lossy(&bytes).contains(r#"{"entry-of-newer-version":[3,"#));
    let file = CellFile::read(&bytes[..]).unwrap();
    let mut read = file.state().clone();
    read.apply(3, file.log()[0].1.as_ref().unwrap());
    let &ExtendedSettings { migration_moves_per_hour, migration_lost_ms_max, .. } =
        read.extended_settings();
    assert_eq!((migration_moves_per_hour, migration_lost_ms_max), (7, 5));
}

#[test]
fn an_envelope_names_the_permission_of_its_operation_or_is_rejected() {
    for op in [ExtendedOp::Set(NamedSettings::new()), ExtendedOp::Migrate(Migration::default())] {
        let envelope = Op::from(op.clone());
        assert_eq!((envelope.needs(), envelope.extended()), (op.needs(), Some(op)));
        let Op::RestorePart { restore, offset, data } = envelope else { panic!("an envelope") };
        let forged = Op::RestorePart { restore: 1 - restore, offset, data };
        assert_eq!(forged.extended(), None);
        assert!(run(&mut under(4), forged).unwrap_err().to_string().contains("offset"));
    }
    assert_eq!(Op::from(ExtendedOp::Migrate(Migration::default())).needs(), Needs::Master);
}
