//! Any bytes as a job file: never a panic, mistakes are one line, and what can be read can be submitted to a cell
//! or is refused.
#![no_main]

use cell::live::{Command, Entry, Op, Request, State, Timestamp};
use jobfile::Words;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let contents = match jobfile::parse(text, Words::AsTyped) {
        Ok(contents) => contents,
        Err(fault) => {
            assert!(!fault.problem.contains(char::is_control), "{:?}", fault.problem);
            return;
        }
    };
    let last = text.matches(['\n', '\r']).count() as u64 + 2;
    for job in &contents.jobs {
        assert!((1..=last).contains(&job.lines.of("limit.cpu")));
    }
    let mut state = State::default();
    let request = Request { user: "ann".to_owned(), session: 0, sequence: 1, answered_below: 1 };
    let sets = contents.alloc_sets.into_iter().map(|it| (it.spec, true));
    let ops = sets.chain(contents.jobs.into_iter().map(|it| (it.spec, false)));
    // A job of a million tasks is allowed, and takes its time.
    let few = ops.filter(|(spec, _)| spec.count < 1_000);
    let ops = few.map(|(spec, is_alloc_set)| Op::Submit { spec: Box::new(spec), is_alloc_set });
    for (index, op) in (1..).zip([Op::OpenSession].into_iter().chain(ops)) {
        let session = if op == Op::OpenSession { 0 } else { 1 };
        let request = Some(Request { session, sequence: index, ..request.clone() });
        let commands = vec![Command { request, op }];
        state.apply(index, &Entry { at: Timestamp(index), commands });
    }
});
