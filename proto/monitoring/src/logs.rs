//! Log lines on standard error, as text for people or as JSON for collectors. `RUST_LOG` chooses the level.

use std::io::IsTerminal as _;
use std::sync::OnceLock;

use tracing::{Event, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::{JsonFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent};
use tracing_subscriber::registry::LookupSpan;

/// The field `source` as JSON, once the program knows who it is.
static SOURCE: OnceLock<String> = OnceLock::new();

/// Format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Human-readable text
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

impl Format {
    /// Starts logging. A program calls this once.
    pub fn start(self) {
        let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info"));
        let logs = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
        match self {
            Self::Text => logs.with_ansi(std::io::stderr().is_terminal()).init(),
            Self::Json => {
                let line = tracing_subscriber::fmt::format().json().flatten_event(true);
                logs.fmt_fields(JsonFields::new()).event_format(WithSource(line)).init();
            }
        }
    }

    /// Reports the error with which a program ends.
    #[expect(clippy::print_stderr, reason = "for people at a terminal")]
    pub fn fatal(self, program: &str, error: &anyhow::Error) {
        match self {
            Self::Text => eprintln!("{program}: {error:#}"),
            Self::Json => tracing::error!(error = format!("{error:#}"), "{program} ends"),
        }
    }
}

/// Names the program in all further lines of JSON: `replica/1`, `machine/m-17`.
pub fn set_source(source: &str) {
    SOURCE.get_or_init(|| serde_json::Value::from(source).to_string());
}

/// Adds the field `source`. A span would do that only for the threads and tasks that enter it.
struct WithSource<F>(F);

impl<S, F> FormatEvent<S, JsonFields> for WithSource<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    F: FormatEvent<S, JsonFields>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, JsonFields>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> std::fmt::Result {
        let mut line = String::new();
        self.0.format_event(context, Writer::new(&mut line), event)?;
        match (SOURCE.get(), line.trim_end().strip_suffix('}')) {
            (Some(source), Some(fields)) => writeln!(writer, "{fields},\"source\":{source}}}"),
            _ => writer.write_str(&line),
        }
    }
}
