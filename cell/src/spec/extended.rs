//! Fields of `run` that are newer than the released type, and their envelope.
//!
//! [`RunSpec`] is closed: programs build it, so it can gain no field. Its newer fields are an [`ExtendedRun`], which
//! it keeps as the last item of `start_after`, in a form that no job's name has. So they follow a spec wherever it goes,
//! also through a program that does not know them. In a text they stand beside the other fields of `run`, and a
//! version that does not know one refuses it by its name.

use super::{ExtendedRun, RunSpec};

/// Beginning of an envelope; the rest is JSON.
const MARK: &str = "/extended ";

fn opened(item: &str) -> Option<ExtendedRun> {
    serde_json::from_str(item.strip_prefix(MARK)?).ok()
}

impl RunSpec {
    /// Returns the fields that this type has no members for.
    #[must_use]
    pub fn extended(&self) -> ExtendedRun {
        self.start_after.last().and_then(|it| opened(it)).unwrap_or_default()
    }

    /// Replaces those fields.
    ///
    /// # Panics
    /// Never: all of them can be written.
    pub fn set_extended(&mut self, extended: &ExtendedRun) {
        self.start_after.truncate(self.jobs_to_finish().len());
        if *extended != ExtendedRun::default() {
            let json = serde_json::to_string(extended).expect("it has no maps");
            self.start_after.push(format!("{MARK}{json}"));
        }
    }

    /// Returns the names in `start_after`.
    #[must_use]
    pub fn jobs_to_finish(&self) -> &[String] {
        match self.start_after.split_last() {
            Some((last, names)) if opened(last).is_some() => names,
            Some(_) | None => &self.start_after,
        }
    }

    /// Iterates over the names of all jobs that this one starts after, whichever end it waits for.
    pub fn predecessors(&self) -> impl Iterator<Item = String> {
        self.jobs_to_finish().iter().cloned().chain(self.extended().start_after_end)
    }
}

/// Defines [`RunSpec`] and [`ExtendedRun`], and the type with the fields of both, as which the first is read and written.
macro_rules! run_types {
    (
        $(#[$run_meta:meta])*
        pub struct RunSpec { $($(#[$old_meta:meta])* pub $old:ident: $old_type:ty,)* }

        $(#[$extended_meta:meta])*
        pub struct ExtendedRun { $($(#[$new_meta:meta])* pub $new:ident: $new_type:ty,)* }
    ) => {
        $(#[$run_meta])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(from = "WrittenRun", into = "WrittenRun")]
        pub struct RunSpec { $($(#[$old_meta])* pub $old: $old_type,)* }

        $(#[$extended_meta])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        #[non_exhaustive]
        pub struct ExtendedRun { $($(#[$new_meta])* pub $new: $new_type,)* }

        impl ExtendedRun {
            /// The paths of the fields that release 0.4 has. The length is a part of the released type.
            pub const FIELDS: [&str; 6] = *Self::ALL_FIELDS.first_chunk().expect("no field is ever removed");

            /// The paths of all fields in a job.
            pub const ALL_FIELDS: [&str; [$(stringify!($new)),*].len()] = [$(concat!("run.", stringify!($new))),*];

            /// Iterates over the paths of the fields that are not left out.
            pub fn stated(&self) -> impl Iterator<Item = &'static str> + use<> {
                let are_stated = [$(self.$new != <$new_type>::default()),*];
                Self::ALL_FIELDS.into_iter().zip(are_stated).filter_map(|(field, is)| is.then_some(field))
            }
        }

        #[derive(Serialize, Deserialize, JsonSchema)]
        #[serde(rename = "RunSpec", deny_unknown_fields, default)]
        struct WrittenRun {
            $($(#[$old_meta])* $old: $old_type,)*
            $($(#[$new_meta])* $new: $new_type,)*
        }

        impl Default for WrittenRun {
            fn default() -> Self {
                RunSpec::default().into()
            }
        }

        impl From<RunSpec> for WrittenRun {
            fn from(mut run: RunSpec) -> Self {
                let extended = run.extended();
                run.set_extended(&ExtendedRun::default());
                Self { $($old: run.$old,)* $($new: extended.$new,)* }
            }
        }

        impl From<WrittenRun> for RunSpec {
            fn from(written: WrittenRun) -> Self {
                let mut run = Self { $($old: written.$old,)* };
                let extended = ExtendedRun { $($new: written.$new,)* };
                if extended != ExtendedRun::default() {
                    run.set_extended(&extended);
                }
                run
            }
        }
    };
}

pub(super) use run_types;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn newer_fields_are_written_beside_the_others_and_nowhere_else() {
        let text = json!({ "start_after": ["a"], "start_after_end": ["b"], "max_running": 4 });
        let mut run: RunSpec = serde_json::from_value(text).unwrap();
        assert_eq!(run.jobs_to_finish(), ["a"]);
        assert_eq!(run.predecessors().collect::<Vec<_>>(), ["a", "b"]);
        let stated: Vec<_> = run.extended().stated().collect();
        assert_eq!(stated, ["run.max_running", "run.start_after_end"]);
        let written = serde_json::to_value(&run).unwrap();
        assert_eq!((&written["start_after"], &written["max_running"]), (&json!(["a"]), &json!(4)));
        assert_eq!(serde_json::from_value::<RunSpec>(written).unwrap(), run);
        run.set_extended(&ExtendedRun::default());
        assert_eq!(run, RunSpec { start_after: vec!["a".to_owned()], ..RunSpec::default() });
    }
}
