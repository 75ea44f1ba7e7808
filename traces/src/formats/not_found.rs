//! What to tell a user whose `--trace` names no format: a mistyped path, or a public trace that is not bundled.

use std::path::Path;

use traces_model::error::TraceError;

use crate::source::Source;

/// The name under which `experiments traces` lists a public trace.
#[derive(Debug)]
pub struct PublicName {
    /// The name.
    pub name: &'static str,
    /// The format that reads the trace's files.
    pub format: &'static str,
    /// Whether `experiments traces --download` can get the files.
    pub is_downloadable: bool,
}

/// The public traces. A test of `experiments`, which knows their addresses, checks this list.
pub const PUBLIC_NAMES: &[PublicName] = &[
    PublicName { name: "alibaba-dlrm-2025", format: "alibaba-dlrm", is_downloadable: true },
    PublicName { name: "alibaba-openb-2023", format: "openb", is_downloadable: true },
    PublicName { name: "azure-2017", format: "azure-2017", is_downloadable: false },
    PublicName { name: "bitbrains-rnd", format: "bitbrains", is_downloadable: false },
    PublicName {
        name: "google-2011-services",
        format: "google-2011-services",
        is_downloadable: false,
    },
    PublicName { name: "helios-venus", format: "helios", is_downloadable: false },
    PublicName { name: "huawei-east-1", format: "huawei", is_downloadable: true },
];

/// Says how to get the files, if a source is only the name of a public trace.
pub(crate) fn public_trace(source: &Source) -> Option<TraceError> {
    let PublicName { name, format, is_downloadable } =
        PUBLIC_NAMES.iter().find(|public| public.name == source.name)?;
    let how = if *is_downloadable {
        format!("`experiments traces --download {name}` downloads its files")
    } else {
        "`experiments traces` says where to get its files".to_owned()
    };
    let problem = format!(
        "this public trace is not bundled; {how}, and prints the `--trace {format}:…` that reads them"
    );
    Some(TraceError::BadSource { given: source.name.clone(), problem: problem.into() })
}

/// Returns the error for a source that does not begin with the name of a format.
pub(crate) fn without_format(source: &Source) -> TraceError {
    let looks_like_path = source.format.contains(['/', '.']);
    let could_be_path = looks_like_path || source.path.is_none() && !source.name.is_empty();
    match Path::new(&source.name).metadata() {
        Err(error) if could_be_path => {
            let hint = if looks_like_path {
                ""
            } else {
                "; the bundled traces are google-2011-4h and google-2011-t0, and `fauxmaster replay --help` lists the formats"
            };
            let problem = format!("cannot read: {error}{hint}");
            TraceError::Unreadable { file: source.name.clone(), problem: problem.into() }
        }
        Ok(_) | Err(_) => unknown_format(source),
    }
}

/// Returns the error that lists all formats.
pub(crate) fn unknown_format(source: &Source) -> TraceError {
    let known = crate::formats::ALL.iter().map(|format| format.name).collect();
    TraceError::UnknownFormat { given: source.given.clone(), known }
}

#[cfg(test)]
mod tests {
    use traces_model::doctor::ReadOptions;
    use traces_model::error::TraceError;

    use crate::formats::ALL;
    use crate::load;

    #[test]
    fn an_unknown_format_lists_the_known_ones() {
        for source in ["azure:x", "google-2011-4h:x"] {
            let error = load(source, ReadOptions::default()).unwrap_err();
            assert!(matches!(&error, TraceError::UnknownFormat { given, .. } if given == source));
            for name in ALL.iter().map(|format| format.name) {
                assert!(error.to_string().contains(&format!("`{name}`")), "{error}");
            }
        }
    }
}
