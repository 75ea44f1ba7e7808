//! Routes, and who may see them.
//!
//! The credential is a bearer token that the script sends, not a cookie: browsers send a host's cookies to all its
//! ports, and so would hand a login to any task whose own page the user opens.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use callers::{Bearer, Caller, Connector, Scope, Trust};
use cell::live::view::{Queue, Why};
use client::show;
use hyper::Method;
use hyper::header::{self, HeaderValue};
use maud::Html;
use monitoring::http::{self, Request, Response, StatusCode};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use crate::history::{History, Point, SAMPLE_EVERY};
use crate::output::Output;
use crate::pages::{self, OutputKey, View, WhyKey};
use crate::query::Query;
use crate::slow::Slow;
use crate::snapshot::{Snapshot, Snapshots};
use crate::{Logins, Replica, layout};

const STYLE: &str = concat!(
    include_str!("../../../experiments/templates/colours.css"),
    include_str!("../../../experiments/templates/page.css"),
    include_str!("../../../experiments/templates/map.css"),
    include_str!("../assets/live.css"),
);
const SCRIPT: &str = concat!(
    include_str!("../../../experiments/templates/map.js"),
    include_str!("../assets/live.js")
);

/// Maximum number of borglets that are asked for logs at the same time.
const OUTPUT_COUNT_MAX: usize = 8;

/// The web page of one replica.
#[derive(Debug)]
pub struct Site {
    replica: Arc<dyn Replica>,
    trust: Arc<Trust>,
    logins: Arc<Logins>,
    snapshots: Snapshots,
    history: Mutex<History>,
    pub(crate) whys: Slow<WhyKey, Why>,
    pub(crate) queue: Slow<(), Queue>,
    pub(crate) outputs: Slow<OutputKey, Output>,
}

impl Site {
    /// Returns the page of a replica.
    #[must_use]
    pub fn new(replica: Arc<dyn Replica>, trust: Arc<Trust>, logins: Arc<Logins>) -> Self {
        Self {
            replica,
            trust,
            logins,
            snapshots: Snapshots::default(),
            history: Mutex::default(),
            whys: Slow::new(1),
            queue: Slow::new(1),
            outputs: Slow::new(OUTPUT_COUNT_MAX),
        }
    }

    /// Returns the cell as it was at most a few seconds ago; `None` if the replica is stopping.
    pub async fn snapshot(&self) -> Option<Arc<Snapshot>> {
        self.snapshots.get(&*self.replica).await
    }

    /// Samples allocation and usage until the replica stops.
    pub async fn keep_history(&self) {
        while let Some(snapshot) = self.snapshot().await {
            if self.is_current() {
                self.history().add(Point::of(&snapshot));
            }
            drop(snapshot);
            tokio::time::sleep(SAMPLE_EVERY).await;
        }
    }

    /// Answers a request.
    pub async fn answer(&self, request: &Request) -> Response {
        let path = request.uri.path();
        if request.method == Method::POST && path == "/login" {
            let token = http::token(request).and_then(|code| self.logins.redeem(code, show::now()));
            return token.map_or_else(
                || http::unauthorized("this link was used already, or is too old"),
                |token| http::ok("text/plain", token),
            );
        }
        if let Some(refusal) = http::refusal_of_method(request) {
            return refusal;
        }
        match path {
            "/live.css" => http::ok("text/css; charset=utf-8", STYLE),
            "/live.js" => http::ok("text/javascript; charset=utf-8", SCRIPT),
            "/icon.svg" => http::ok("image/svg+xml", include_str!("../assets/icon.svg")),
            "/healthz" => self.health(),
            _ if request.headers.contains_key(header::AUTHORIZATION) => self.page(request).await,
            _ => {
                let others = self.other_pages();
                document(layout::shell(&others), &others)
            }
        }
    }

    /// Lists the borglets for Prometheus' HTTP service discovery, each with the port that the request names.
    pub async fn targets(&self, request: &Request) -> Response {
        let query = Query::new(request.uri.query().unwrap_or_default());
        let port =
            query.allow(&["port"]).ok().and_then(|()| query.text("port")?.parse::<u16>().ok());
        let Some(port) = port else {
            return http::plain(
                StatusCode::BAD_REQUEST,
                "expected ?port=PORT, that of `borglet --metrics`",
            );
        };
        let Some(snapshot) = self.snapshot().await else { return stopping() };
        let machines = snapshot.state.machines().filter(|(_, it)| !it.is_removed);
        let targets = machines.map(|(_, it)| {
            json!({ "targets": [format!("{}:{port}", it.host())], "labels": { "machine": it.spec.name } })
        });
        http::ok("application/json", targets.collect::<Value>().to_string())
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn connector(&self) -> Connector {
        Connector::new(Arc::clone(&self.trust))
    }

    fn is_current(&self) -> bool {
        self.replica.leadership().is_current(show::now())
    }

    /// Tells whether this replica's state is current. The pages of other replicas ask that before they fail over.
    fn health(&self) -> Response {
        let mut response = match self.is_current() {
            true => http::plain(StatusCode::OK, "ok"),
            false => http::plain(StatusCode::SERVICE_UNAVAILABLE, "no leader, or behind it"),
        };
        let any = HeaderValue::from_static("*");
        response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, any);
        response
    }

    async fn page(&self, request: &Request) -> Response {
        let asked_at = Instant::now();
        let bearer = http::token(request).and_then(|token| self.trust.bearer(token, show::now()));
        let Some(Bearer { caller, user, scope: Scope::Page { .. } }) = bearer else {
            return refused();
        };
        let Some(snapshot) = self.snapshot().await else { return stopping() };
        let response = self.page_from(&snapshot, request, &caller, &user).await;
        if response.status() != StatusCode::NOT_FOUND {
            return response;
        }
        // A miss is revalidated, because what the address names may be newer than the snapshot.
        let Some(snapshot) = self.snapshots.since(&*self.replica, asked_at).await else {
            return stopping();
        };
        self.page_from(&snapshot, request, &caller, &user).await
    }

    async fn page_from(
        &self,
        snapshot: &Arc<Snapshot>,
        request: &Request,
        caller: &Caller,
        user: &str,
    ) -> Response {
        // An administrator who acts as another user may have ceased to be one since the login.
        let admins = &snapshot.state.settings().admins;
        let is_admin = matches!(caller, Caller::User(own) if admins.contains(own));
        if !is_admin && caller.speaks_for(user).is_err() {
            return refused();
        }
        let segments = request.uri.path().split('/').filter(|it| !it.is_empty());
        let segments: Vec<_> =
            segments.map(|it| percent_decode_str(it).decode_utf8_lossy()).collect();
        let segments: Vec<&str> = segments.iter().map(|it| it.trim()).collect();
        let query = Query::new(request.uri.query().unwrap_or_default());
        let view = View { site: self, snapshot, user, query, now: show::now() };
        let (status, page) = pages::route(&view, &segments).await;
        let others = self.other_pages();
        let whole = layout::whole(&view, &page, self.replica.leadership(), &others);
        let mut response = document(whole, &others);
        *response.status_mut() = status;
        response
    }

    /// Lists the other replicas' origins that a content security policy can name, which IPv6 addresses are not.
    fn other_pages(&self) -> Vec<String> {
        let is_source = |url: &String| {
            let place = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
            place.is_some_and(|it| {
                it.chars().all(|c| c.is_ascii_alphanumeric() || "-.:".contains(c))
            })
        };
        self.replica.other_pages().into_iter().filter(is_source).collect()
    }
}

fn refused() -> Response {
    http::unauthorized("this needs a login: run `borgcfg web`")
}

fn stopping() -> Response {
    http::plain(StatusCode::SERVICE_UNAVAILABLE, "this replica is stopping")
}

fn document(markup: Html, others: &[String]) -> Response {
    let probes: String = others.iter().map(|origin| format!(" {origin}/healthz")).collect();
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'{probes}; \
         base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
    );
    let mut response = http::ok("text/html; charset=utf-8", markup.into_string());
    let policy = HeaderValue::try_from(policy).expect("origins are checked to be ASCII");
    response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
    response
}
