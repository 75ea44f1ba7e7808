//! Recognises the warnings in results that releases up to 0.5 stored, which have sentences but no codes.
//!
//! This is the only file that takes a warning's sentence for data. Its phrases are those of the old releases, so a new
//! wording does not change it.

use serde::Deserialize;
use serde_json::Value;

use crate::warning::Warning;

/// Phrases of the stored sentences, each with the code of its warning. The first phrase that a sentence has counts.
const PHRASES: &[(&str, &str)] = &[
    ("of the plan's placements", "placements_refused"),
    ("was left at the end", "tasks_left_waiting"),
    ("never arrived, because", "tasks_never_arrived"),
    ("no machine fits", "unplaceable_tasks"),
    ("too small for the gangs of", "unplaceable_tasks"),
    ("the schedulers abandoned", "jobs_abandoned"),
    ("the first replay held back", "held_tasks_missing"),
    ("ended within the warm-up", "ended_in_warm_up"),
    ("the checkpoint has no past", "checkpoint_without_ledger"),
    ("of its own commands", "commands_refused"),
    (" is an oracle: ", "oracle"),
    (" is an oracle here: ", "queue_oracle"),
    ("overload decides here", "overload"),
    ("the offered load is", "offered_load_missed"),
    ("one task decides the result", "deciding_task"),
    ("where the search ends", "search_exhausted"),
    ("but the newest kubelet", "other_kubernetes_release"),
    ("have no recorded start", "jobs_without_start"),
    ("were refused, first that of task", "proposals_refused"),
    ("of its orders were refused", "orders_refused"),
    ("and was switched off", "hook_switched_off"),
    (" is not called", "hook_without_market"),
    ("still held tasks back", "hook_held_tasks"),
    ("by_class", "cached_score_differs"),
    ("` seems to hold ", "column_of_times"),
    ("` is read as text", "column_read_as_text"),
];

/// Returns the warnings of a stored run, from its sentences and as many codes as it has. A warning that no run gives any more
/// keeps its sentence.
#[must_use]
pub fn restore(sentences: &[String], codes: &[Value]) -> Vec<Warning> {
    let restored = |position: usize| {
        let coded = codes.get(position).and_then(|code| Warning::deserialize(code).ok());
        coded.or_else(|| Some(recognise(sentences.get(position)?)))
    };
    (0..sentences.len().max(codes.len())).filter_map(restored).collect()
}

fn code_of(sentence: &str) -> Option<&'static str> {
    PHRASES.iter().find(|(phrase, _)| sentence.contains(phrase)).map(|(_, code)| *code)
}

/// Returns the variant of a warning on which a caveat depends, and otherwise [`Warning::Stored`].
fn recognise(sentence: &str) -> Warning {
    let code = code_of(sentence).unwrap_or_default();
    with_fields(sentence, code).unwrap_or_else(|| Warning::Stored {
        text: sentence.to_owned(),
        is_about_custom_policy: [
            "proposals_refused",
            "orders_refused",
            "placements_refused",
            "hook_switched_off",
            "hook_without_market",
            "cached_score_differs",
            "column_of_times",
            "column_read_as_text",
        ]
        .contains(&code),
    })
}

fn with_fields(sentence: &str, code: &str) -> Option<Warning> {
    let before = |phrase: &str| Some(sentence.split_once(phrase)?.0.to_owned());
    let after = |phrase: &str| Some(sentence.split_once(phrase)?.1);
    Some(match code {
        "oracle" => Warning::Oracle {
            policy: before(" is an oracle")?,
            noise: after("σ = ").map_or(Some(0.0), |noise| noise.parse().ok())?,
        },
        "queue_oracle" => Warning::QueueOracle {
            queue: before(" is an oracle")?,
            sees_all_jobs: sentence.ends_with("run times"),
        },
        "deciding_task" => Warning::DecidingTask {
            task: after("only because of ")?.to_owned(),
            machine_count: after("even on ")?.split(' ').next()?.parse().ok()?,
        },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEFT_WAITING: &str =
        "a queue of 3 tasks was left at the end, with censored waits; --drain runs on";

    fn sentences(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|&text| text.to_owned()).collect()
    }

    #[test]
    fn the_warnings_behind_caveats_get_their_variants() {
        let stored = sentences(&[
            "mine is an oracle: it saw the true run times, with log-normal noise of σ = 0.5",
            "easy is an oracle here: it saw the true run times of jobs without a requested time",
            "one task decides the result: even on 12 machines, the tolerance is exceeded only because of big/0",
            "P.timer kept the last tasks from ending, and was switched off",
            LEFT_WAITING,
        ]);

        assert_eq!(
            restore(&stored, &[]),
            [
                Warning::Oracle { policy: "mine".to_owned(), noise: 0.5 },
                Warning::QueueOracle { queue: "easy".to_owned(), sees_all_jobs: false },
                Warning::DecidingTask { task: "big/0".to_owned(), machine_count: 12 },
                Warning::Stored { text: stored[3].clone(), is_about_custom_policy: true },
                Warning::Stored { text: stored[4].clone(), is_about_custom_policy: false },
            ]
        );
    }

    #[test]
    fn a_code_counts_whatever_its_sentence_says() {
        let codes = [serde_json::json!({ "code": "machines_without_price" })];
        assert_eq!(
            restore(&sentences(&["x is an oracle: it saw"]), &codes),
            [Warning::MachinesWithoutPrice]
        );
    }

    #[test]
    fn a_warning_that_is_gone_keeps_its_sentence() {
        let (text, codes) =
            ("the tail is long", [serde_json::json!({ "code": "long_tail", "hours": 2 })]);
        let kept = Warning::Stored { text: text.to_owned(), is_about_custom_policy: false };
        assert_eq!(restore(&sentences(&[text]), &codes), [kept]);
    }

    #[test]
    fn every_code_is_that_of_a_variant() {
        for (_, code) in PHRASES {
            let error =
                serde_json::from_value::<Warning>(serde_json::json!({ "code": code })).err();
            assert!(
                error.is_none_or(|error| error.to_string().starts_with("missing field")),
                "{code}"
            );
        }
    }
}
