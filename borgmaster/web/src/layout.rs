//! What surrounds every page. Without a viewer it is the shell: the document that a browser loads first, which holds
//! nothing of the cell.

use cell::live::Timestamp;
use client::show;
use maud::{DOCTYPE, Html, html};

use crate::Leadership;
use crate::pages::{Page, View};

/// Time for which a page tells of a failover.
const FAILOVER_TOLD_MS: u64 = 60_000;

const SECTIONS: [(&str, &str); 5] = [
    ("/", "Overview"),
    ("/jobs", "Jobs"),
    ("/queue", "Queue"),
    ("/machines", "Machines"),
    ("/events", "Events"),
];

/// Renders the shell. `others` are the pages to which it can fail over.
pub(crate) fn shell(others: &[String]) -> Html {
    let main = html! {
        main #main tabindex="-1" { noscript { p { "This page needs JavaScript." } } }
        template #login {
            h1 { "Log in" }
            p { "Run " code.command { "borgcfg web" } " in a terminal, and open the link that it prints." }
            p.no { "You have the same read permissions here as in borgcfg. Each link works only once." }
        }
    };
    document("Cell manager", others, &html! { span.brand { "Cell manager" } }, &main)
}

/// Renders a page for a viewer.
pub(crate) fn whole(
    view: &View<'_>,
    page: &Page,
    leadership: Leadership,
    others: &[String],
) -> Html {
    let cell = &view.snapshot.summary.cell.name;
    let top = html! {
        span.brand { "Cell " bdi { (cell) } }
        nav aria-label="Sections" {
            @for (href, name) in SECTIONS {
                a href=(href) aria-current=[(href == page.section).then_some("page")] { (name) }
            }
        }
        span.who { bdi { (view.user) } " at replica " (leadership.replica) }
    };
    let main = html! {
        main #main tabindex="-1"
            data-age-ms=(view.now.since_ms(view.snapshot.current_at))
            data-notice=(notice(leadership, view.now))
        { (page.body) }
    };
    document(&format!("{} · {cell}", page.title), others, &top, &main)
}

fn notice(leadership: Leadership, now: Timestamp) -> String {
    match (leadership.leader, leadership.changed_at) {
        (None, _) => {
            "This replica knows no leader. Tasks keep running; the page shows the last known state."
                .to_owned()
        }
        (Some(leader), Some(at)) if now.since_ms(at) < FAILOVER_TOLD_MS => {
            format!("Failover: replica {leader} has been the leader since {}.", show::minute(at))
        }
        (Some(_), _) => String::new(),
    }
}

fn document(title: &str, others: &[String], top: &Html, main: &Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                link rel="icon" href="/icon.svg";
                link rel="stylesheet" href="/live.css";
                script type="module" src="/live.js" {}
            }
            body data-replicas=(others.join(" ")) {
                a.skip href="#main" { "Skip to the content" }
                header {
                    div #top { (top) }
                    div #session hidden {
                        span #age {}
                        button #pause type="button" { "Pause" }
                        button #logout type="button" { "Log out" }
                    }
                }
                p #notice role="status" {}
                (main)
            }
        }
    }
}
