//! The parameters in a page's address, which hold all of a view's state. Each is honoured or refused.

use std::collections::BTreeMap;

use monitoring::http::StatusCode;

/// Reason why there is no page for an address.
#[derive(Debug)]
pub(crate) struct Problem {
    pub status: StatusCode,
    pub text: String,
}

impl Problem {
    pub(crate) fn not_found(kind: &str, name: &str) -> Self {
        Self { status: StatusCode::NOT_FOUND, text: format!("There is no {kind} called {name}.") }
    }

    pub(crate) fn of_parameter(name: &str, problem: &str) -> Self {
        Self { status: StatusCode::BAD_REQUEST, text: format!("Parameter {name}: {problem}.") }
    }
}

/// Parameters by name. Empty ones, as forms send them, are left out.
#[derive(Debug)]
pub(crate) struct Query(BTreeMap<String, String>);

impl Query {
    pub(crate) fn new(text: &str) -> Self {
        let pairs = form_urlencoded::parse(text.as_bytes()).filter(|(_, it)| !it.trim().is_empty());
        Self(pairs.map(|(name, value)| (name.into_owned(), value.trim().to_owned())).collect())
    }

    /// Refuses all parameters but these.
    pub(crate) fn allow(&self, names: &[&str]) -> Result<(), Problem> {
        let unknown = self.0.keys().find(|name| !names.contains(&name.as_str()));
        let known = || format!("this page knows only {}", names.join(", "));
        unknown.map_or(Ok(()), |name| Err(Problem::of_parameter(name, &known())))
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, Problem> {
        let number = self.text(name).map(str::parse).transpose();
        number.map_err(|_| Problem::of_parameter(name, "expected a whole number"))
    }

    /// Returns the position of a parameter's value among the possible ones.
    pub(crate) fn choice(&self, name: &str, values: &[&str]) -> Result<Option<usize>, Problem> {
        let Some(value) = self.text(name) else { return Ok(None) };
        let wrong =
            || Problem::of_parameter(name, &format!("expected one of {}", values.join(", ")));
        values.iter().position(|it| *it == value).map(Some).ok_or_else(wrong)
    }

    /// Returns the address of the same page with other values; an empty one removes its parameter.
    pub(crate) fn with(&self, changes: &[(&str, &str)]) -> String {
        let kept = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let kept = kept.filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        address("", kept.chain(changes.iter().copied()))
    }
}

/// Returns a path with parameters.
pub(crate) fn address<'a>(
    path: &str,
    pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> String {
    let pairs = pairs.into_iter().filter(|(_, value)| !value.is_empty());
    format!(
        "{path}?{}",
        form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
    )
}
