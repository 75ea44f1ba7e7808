//! Small parts of pages: links, commands, forms and numbers.

use cell::live::view::PhaseKind;
use cell::live::{Amounts, Timestamp};
use client::show;
use maud::{Html, ToHtml, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::query::Query;

const IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A resource that pages show.
pub(crate) struct Resource {
    pub title: &'static str,
    /// Its name for [`show::amount`].
    pub name: &'static str,
    pub of: fn(&Amounts) -> u64,
    /// Whether borglets report its usage.
    pub is_measured: bool,
}

pub(crate) const CPU: Resource =
    Resource { title: "CPU", name: "cpu", of: |it| it.cpu_milli, is_measured: true };
pub(crate) const RAM: Resource =
    Resource { title: "Memory", name: "ram", of: |it| it.ram_bytes, is_measured: true };
pub(crate) const GPU: Resource =
    Resource { title: "GPU", name: "gpu", of: |it| it.gpu_milli, is_measured: false };

impl Resource {
    /// Lists CPU, memory, and GPUs if there are any.
    pub(crate) fn all_of(amounts: &Amounts) -> impl Iterator<Item = Self> + use<> {
        [CPU, RAM, GPU].into_iter().take(if amounts.gpu_milli > 0 { 3 } else { 2 })
    }

    pub(crate) fn text(&self, amounts: &Amounts) -> String {
        self.amount((self.of)(amounts))
    }

    /// Formats an amount as `borgcfg` does, but thousands of cores or GPUs without their thousandths.
    pub(crate) fn amount(&self, amount: u64) -> String {
        match self.name {
            "cpu" if amount >= 1_000_000 => show::count(amount / 1000, "core"),
            "gpu" if amount >= 1_000_000 => show::count(amount / 1000, "GPU"),
            name => show::amount(name, amount),
        }
    }

    /// Returns a part's share in whole percent.
    pub(crate) fn percent(&self, part: &Amounts, whole: &Amounts) -> u64 {
        let whole = (self.of)(whole);
        (self.of)(part)
            .saturating_mul(100)
            .saturating_add(whole / 2)
            .checked_div(whole)
            .unwrap_or(0)
    }
}

/// Encodes a name as a segment of a path. Browsers resolve `.` and `..` even if they are encoded, so these get a
/// space, which no name has and the router trims.
fn segment(name: &str) -> String {
    let space = if name == "." || name == ".." { "%20" } else { "" };
    format!("{}{space}", utf8_percent_encode(name, IN_PATH))
}

pub(crate) fn job_link(name: &str) -> Html {
    html! { a href={ "/job/" (segment(name)) } { (name) } }
}

pub(crate) fn task_link(job: &str, index: u32) -> Html {
    html! { a href={ "/task/" (segment(job)) "/" (index) } { (job) "/" (index) } }
}

pub(crate) fn machine_link(name: &str) -> Html {
    html! { a href={ "/machine/" (segment(name)) } { (name) } }
}

/// Renders a state as a word. Its colour only repeats that.
pub(crate) fn badge(state: &show::Label) -> Html {
    let class = match state.tone {
        show::Tone::Good => "good",
        show::Tone::Bad => "bad",
        show::Tone::Over => "over",
        show::Tone::Waits => "waits",
    };
    html! { span class={ "state " (class) } { (state.text) } }
}

/// Renders a time in UTC, to the second.
pub(crate) fn time(at: Timestamp) -> Html {
    let text = show::time(at);
    match (text.get(..10), text.get(11..19)) {
        (Some(day), Some(clock)) => html! { time { span.minor { (day) " " } (clock) } },
        _ => text.to_html(),
    }
}

/// Renders a share as a bar and a number.
pub(crate) fn meter(percent: u64) -> Html {
    html! { meter value=(percent) max="100" aria-hidden="true" {} span.share { (percent) "\u{a0}%" } }
}

/// Renders a list of terms and values, without those that have none.
pub(crate) fn facts<'a>(facts: impl IntoIterator<Item = (&'a str, Html)>) -> Html {
    let facts = facts.into_iter().filter(|(_, value)| !value.clone().into_string().is_empty());
    html! { dl { @for (term, value) in facts { dt { (term) } dd { (value) } } } }
}

/// Renders a command line of `borgcfg` whose last arguments are users' names.
pub(crate) fn command(words: &str, names: &[&str]) -> Html {
    let is_like_option = names.iter().any(|name| name.starts_with('-'));
    // A name has no NUL, which is all that cannot be quoted.
    let names = shlex::try_join(names.iter().copied()).unwrap_or_default();
    let line = format!("borgcfg {words}{} {names}", if is_like_option { " --" } else { "" });
    html! { code.command { (line.trim_end()) } }
}

/// Renders the commands that change what a page shows.
pub(crate) fn commands<'a>(commands: impl IntoIterator<Item = (&'a str, Html)>) -> Html {
    html! { h2 { "Commands" } (facts(commands)) }
}

pub(crate) fn phase_names() -> [&'static str; PhaseKind::ALL.len()] {
    PhaseKind::ALL.map(PhaseKind::name)
}

/// Renders a form that filters a list.
pub(crate) fn filters(fields: &[Html]) -> Html {
    html! { form.filters role="search" { @for it in fields { (it) } button { "Filter" } } }
}

pub(crate) fn input(query: &Query, label: &str, name: &str) -> Html {
    html! { label { (label) input type="search" name=(name) value=[query.text(name)] size="14"; } }
}

/// Renders a choice whose first option is the one without a parameter.
pub(crate) fn select(query: &Query, label: &str, name: &str, first: &str, values: &[&str]) -> Html {
    html! {
        label { (label) select name=(name) aria-label=(label) {
            option value="" { (first) }
            @for value in values.iter().filter(|it| **it != first) {
                option selected[query.text(name) == Some(value)] { (value) }
            }
        } }
    }
}

/// Says that an answer is being worked out, for which the script asks again soon.
pub(crate) fn coming() -> Html {
    html! { p.no.coming { "Loading…" } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text_in_links_and_commands() {
        let link = job_link("<b>\"#%").into_string();
        assert_eq!(link, r#"<a href="/job/%3Cb%3E%22%23%25">&lt;b&gt;&quot;#%</a>"#);
        assert!(task_link("..", 1).into_string().contains(r#""/task/..%20/1""#));
        assert!(command("kill", &["$(x);"]).into_string().contains(">borgcfg kill '$(x);'<"));
        assert!(command("kill", &["--all"]).into_string().contains(">borgcfg kill -- --all<"));
    }
}
