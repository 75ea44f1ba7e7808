//! Aliases of job fields: the names that other systems use for them.
//!
//! `cell::spec` accepts them and always writes the field's own name, which stored specs and older
//! masters know. This list brings them into the schema, the manual and the lines of errors.

/// The object that has the field, the field's name, and its alias.
pub(crate) const ALIASES: [(&str, &str, &str); 7] = [
    ("run", "give_up_seconds", "progress_deadline_seconds"),
    ("run", "update_max_down", "max_unavailable"),
    ("container", "kept", "volumes"),
    ("container", "kept_at", "volume_mounts"),
    ("container.health", "start_up", "startup"),
    ("container.health", "live", "liveness"),
    ("container.health", "ready", "readiness"),
];

/// Returns the alias of a field of the object at `path` in a job.
pub(crate) fn alias_of(path: &str, field: &str) -> Option<&'static str> {
    ALIASES.into_iter().find(|it| (it.0, it.1) == (path, field)).map(|it| it.2)
}

/// Returns the name of the field that `key` stands for in the object at `path` in a document.
pub(crate) fn canonical<'k>(path: &str, key: &'k str) -> &'k str {
    let in_job = path.split_once("].").map_or(path, |(_list, in_job)| in_job);
    ALIASES.into_iter().find(|it| (it.0, it.2) == (in_job, key)).map_or(key, |it| it.1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Words, parse, schema};

    #[test]
    fn an_alias_means_the_same_job_with_the_same_lines_and_is_in_the_schema() {
        let text = include_str!("../../../examples/every-field.yaml");
        let jobs = parse(text, Words::AsTyped).unwrap().jobs;
        for (path, field, alias) in ALIASES {
            let aliased = text.replace(&format!(" {field}:"), &format!(" {alias}:"));
            assert_ne!(aliased, text, "the example lacks `{field}`");
            for (job, other) in jobs.iter().zip(parse(&aliased, Words::AsTyped).unwrap().jobs) {
                assert_eq!(job.spec, other.spec, "{alias}");
                let whole = format!("{path}.{field}");
                assert_eq!(job.lines.of(&whole), other.lines.of(&whole), "{alias}");
            }
            let object = path.split('.').fold(schema(), |it, step| it["properties"][step].clone());
            assert!(object["properties"][alias].is_object(), "{alias}");
        }
    }

    #[test]
    fn a_field_under_both_names_is_refused() {
        let text =
            "name: a\npriority: 1\nlimit: {}\nrun: {update_max_down: 1, max_unavailable: 2}\n";
        let fault = parse(text, Words::AsTyped).unwrap_err();
        assert!(fault.problem.contains("duplicate field `update_max_down`"), "{fault}");
    }
}
