//! The pages, one file each. States and amounts come from the views and the words that `borgcfg` prints.

mod events;
mod job;
mod jobs;
mod machine;
mod machines;
mod overview;
mod queue;
mod task;
mod tasks;

use std::sync::Arc;

use cell::live::Timestamp;
use maud::{Html, html};
use monitoring::http::StatusCode;
pub(crate) use task::{OutputKey, WhyKey};

use crate::query::{Problem, Query};
use crate::site::Site;
use crate::snapshot::Snapshot;

/// Seed of passes that are tried out for an answer: that of `borgcfg why`, which so gives the same answer.
const SEED: u64 = 1;

/// Everything that a page is made from.
pub(crate) struct View<'a> {
    pub site: &'a Site,
    pub snapshot: &'a Arc<Snapshot>,
    /// User whose permissions apply.
    pub user: &'a str,
    pub query: Query,
    pub now: Timestamp,
}

/// A page without its layout.
pub(crate) struct Page {
    pub title: String,
    /// Path of the section of the navigation that it belongs to.
    pub section: &'static str,
    pub body: Html,
}

pub(crate) async fn route(view: &View<'_>, path: &[&str]) -> (StatusCode, Page) {
    let page = match *path {
        [] => overview::page(view),
        ["jobs"] => jobs::page(view),
        ["job", name] => job::page(view, name),
        ["task", job, index] => task::page(view, &format!("{job}/{index}")).await,
        ["queue"] => queue::page(view).await,
        ["machines"] => machines::page(view),
        ["machine", name] => machine::page(view, name),
        ["events"] => events::page(view),
        _ => Err(Problem::not_found("page", &format!("/{}", path.join("/")))),
    };
    match page {
        Ok(page) => (StatusCode::OK, page),
        Err(Problem { status, text }) => {
            let title = status.canonical_reason().unwrap_or_default().to_owned();
            let body = html! { h1 { (title) } p { (text) } };
            (status, Page { title, section: "", body })
        }
    }
}
