//! Recognises the warnings in results that releases up to 0.5 stored, which have sentences but no codes.
//!
//! This is the only file that takes a warning's sentence for data. Its phrases are those of the old releases, so a new
//! wording does not change it.

use crate::warning::Warning;

/// A phrase of each released sentence, with the code of its warning. The first phrase that a sentence has counts.
const PHRASES: &[(&str, &str)] = &[
    ("of the plan's placements", "placements_refused"),
    ("was left at the end", "tasks_left_waiting"),
    ("never arrived, because", "tasks_never_arrived"),
    ("no machine fits", "unplaceable_tasks"),
    ("too small for the gangs of", "unplaceable_tasks"),
    ("the schedulers abandoned", "jobs_abandoned"),
    ("the first replay held back", "held_tasks_missing"),
    ("the policy placed only", "little_placed_by_policy"),
    ("ended within the warm-up", "ended_in_warm_up"),
    ("averages over time include", "long_tail"),
    ("the checkpoint has no past", "checkpoint_without_ledger"),
    ("of its own commands", "commands_refused"),
    (" is an oracle: ", "oracle"),
    (" is an oracle here: ", "queue_oracle"),
    ("overload decides here", "overload"),
    ("the offered load is", "offered_load_missed"),
    ("one task decides the result", "deciding_task"),
    ("where the search ends", "search_exhausted"),
    (" has no term for spreading", "no_spreading_term"),
    ("was charged limits", "real_scheduler_charged_limits"),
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
    ("machines no longer failed", "failures_switched_off"),
    ("no longer taken away", "interruptions_switched_off"),
    ("drains could not evict", "drains_unfinished"),
    ("the autoscaler reached", "type_exhausted"),
    ("even on all machines up to", "tasks_beyond_market"),
    ("the autoscaler drained task", "drain_loop_stopped"),
    ("beyond their expiry", "expiry_ignored"),
    ("no more machines are rented", "no_autoscaler"),
    ("no spot machine is taken away", "no_spot_market"),
    ("--power-model gpu", "gpus_draw_no_power"),
    ("count as drawing no power", "machines_without_power"),
    ("count as free", "machines_without_price"),
    ("cannot run on to", "until_not_reached"),
    ("--spread-services has no effect", "nothing_to_spread"),
    ("--redeploy has no effect", "nothing_to_redeploy"),
    ("the trace has no failures", "no_failures_to_multiply"),
    ("in --columns has no effect", "columns_without_table"),
    ("no policy overcommits", "no_overcommitment"),
    ("the trace has no usage", "demand_assumed"),
    ("no usage is known", "tasks_without_usage"),
    ("usage is large", "usage_not_read"),
    ("the metrics of usage are missing", "usage_unreadable"),
    ("--right-size leaves", "tasks_not_right_sized"),
    ("has no speed for", "kinds_without_speed"),
    ("has no speed on", "types_without_speed"),
    ("some factors are for", "unused_factors"),
    ("of the table's kinds", "unused_kinds"),
    ("look like throughputs", "speeds_like_throughputs"),
    ("can use no machine type", "jobs_without_type"),
    ("stay off a machine type", "jobs_kept_off_type"),
    ("where they have no speed", "jobs_recorded_without_speed"),
    ("is read as grams per kWh", "carbon_unit_assumed"),
    ("outlasts the series of carbon", "carbon_outlasted"),
    ("it has no dates", "series_without_dates"),
    ("the trace has no dates", "trace_without_dates"),
    ("ends before the trace begins", "series_ends_early"),
    ("one value holds in that gap", "series_gap"),
];

/// The warnings that some release did not give yet for the same runs.
const ADDED_LATER: [&str; 9] = [
    "usage_left_behind",
    "reading_doubt",
    "gpus_draw_no_power",
    "speeds_like_throughputs",
    "unused_kinds",
    "carbon_unit_assumed",
    "series_ends_early",
    "series_gap",
    "newer_kubernetes_release",
];

/// The warnings whose sentences have no fixed words.
const WITHOUT_PHRASE: [&str; 3] = ["stopped", "table_finding", "table_doubt"];

/// Whether some release did not give this warning yet, so that its stored results may lack it.
#[must_use]
pub fn is_added_later(warning: &Warning) -> bool {
    ADDED_LATER.contains(&&*warning.code())
}

/// Returns the warnings of a stored run, from its sentences and as many codes as it has.
#[must_use]
pub fn restore(sentences: &[String], codes: &[Warning]) -> Vec<Warning> {
    let uncoded = sentences.iter().skip(codes.len()).map(|sentence| recognise(sentence));
    codes.iter().cloned().chain(uncoded).collect()
}

/// Whether a release that stored these sentences for a run found the same as today's warnings say.
#[must_use]
pub fn agree(sentences: &[String], warnings: &[Warning]) -> bool {
    let mut unmatched = sentences.iter().peekable();
    for code in warnings.iter().map(Warning::code) {
        let is_same = |sentence: &&String| {
            WITHOUT_PHRASE.contains(&&*code) || code_of(sentence) == Some(&code)
        };
        if unmatched.next_if(is_same).is_none() && !ADDED_LATER.contains(&&*code) {
            return false;
        }
    }
    unmatched.next().is_none()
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
        "no_spreading_term" => Warning::NoSpreadingTerm { policy: before(" has no term")? },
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
            "best-fit has no term for spreading, so --spread-services does not change its score",
            "one task decides the result: even on 12 machines, the tolerance is exceeded only because of big/0",
            "P.timer kept the last tasks from ending, and was switched off",
            LEFT_WAITING,
        ]);

        assert_eq!(
            restore(&stored, &[]),
            [
                Warning::Oracle { policy: "mine".to_owned(), noise: 0.5 },
                Warning::QueueOracle { queue: "easy".to_owned(), sees_all_jobs: false },
                Warning::NoSpreadingTerm { policy: "best-fit".to_owned() },
                Warning::DecidingTask { task: "big/0".to_owned(), machine_count: 12 },
                Warning::Stored { text: stored[4].clone(), is_about_custom_policy: true },
                Warning::Stored { text: stored[5].clone(), is_about_custom_policy: false },
            ]
        );
    }

    #[test]
    fn a_code_counts_whatever_its_sentence_says() {
        let codes = [Warning::MachinesWithoutPrice];
        assert_eq!(restore(&sentences(&["x is an oracle: it saw"]), &codes), codes);
    }

    #[test]
    fn old_sentences_agree_only_with_the_same_warnings_or_newer_ones() {
        let stored = sentences(&[LEFT_WAITING]);
        let waiting = Warning::TasksLeftWaiting { count: 3, can_drain: true };

        assert!(agree(&stored, &[Warning::GpusDrawNoPower, waiting.clone()]));
        assert!(!agree(&stored, &[waiting, Warning::EndedInWarmUp]));
        assert!(!agree(&stored, &[Warning::EndedInWarmUp]));
        assert!(!agree(&stored, &[]));
    }

    /// Each of these codes is in stored results, so its variant must keep its name.
    #[test]
    fn every_code_is_that_of_a_variant() {
        for code in PHRASES.iter().map(|(_, code)| code).chain(&ADDED_LATER).chain(&WITHOUT_PHRASE)
        {
            let error =
                serde_json::from_value::<Warning>(serde_json::json!({ "code": code })).err();
            assert!(
                error.is_none_or(|error| error.to_string().starts_with("missing field")),
                "{code}"
            );
        }
    }
}
