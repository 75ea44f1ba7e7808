//! Counts and times the calls of clients, by method.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use monitoring::metrics::{Counters, Histograms, Scrape, counters, latencies};
use tonic::Code;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;

/// The methods of the service `Cell`. A caller chooses the path, so all others count as one.
const METHODS: [&str; 18] = [
    "Mutate",
    "Status",
    "Why",
    "Fits",
    "Events",
    "Checkpoint",
    "Restore",
    "Replicas",
    "Members",
    "Services",
    "Plan",
    "History",
    "WhyScale",
    "Queue",
    "Extended",
    "Follow",
    "WebLogin",
    "WebPeer",
];
const OTHER: &str = "other";

const OUTCOMES: [&str; 4] = ["answered", "unauthenticated", "denied", "error"];

/// Metrics of calls.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    counts: Counters<2>,
    durations: Histograms,
}

impl Default for Requests {
    fn default() -> Self {
        let methods = || METHODS.into_iter().chain([OTHER]);
        let labels =
            methods().flat_map(|method| OUTCOMES.map(|it| [("method", method), ("outcome", it)]));
        let durations = Histograms::new_with_constructor(latencies);
        methods().for_each(|method| drop(durations.get_or_create(&[("method", method)])));
        Self { counts: counters(labels), durations }
    }
}

impl Requests {
    pub(crate) fn add_to(&self, scrape: &mut Scrape) {
        scrape.add(
            "requests",
            "Calls of clients; a rejection by the cell is an answer",
            &self.counts,
        );
        scrape.add(
            "request_duration_seconds",
            "Time until an answer or a stream begins",
            &self.durations,
        );
    }

    pub(crate) fn measure<S>(&self, service: S) -> Measured<S> {
        Measured { service, requests: self.clone() }
    }
}

/// A service whose calls are measured.
#[derive(Clone, Debug)]
pub(crate) struct Measured<S> {
    service: S,
    requests: Requests,
}

impl<S: NamedService> NamedService for Measured<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, In, Out> Service<Request<In>> for Measured<S>
where
    S: Service<Request<In>, Response = Response<Out>>,
    S::Future: Send + 'static,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Out>, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let name = request.uri().path().rsplit('/').next();
        let method = ("method", METHODS.into_iter().find(|it| Some(*it) == name).unwrap_or(OTHER));
        let (began, requests) = (Instant::now(), self.requests.clone());
        let answer = self.service.call(request);
        Box::pin(async move {
            let response = answer.await?;
            // A call that fails has its status among the headers, and one that succeeds only after its body.
            let code = response
                .headers()
                .get("grpc-status")
                .map_or(Code::Ok, |it| Code::from_bytes(it.as_bytes()));
            let known = [Code::Ok, Code::Unauthenticated, Code::PermissionDenied];
            let outcome = OUTCOMES[known.iter().position(|it| *it == code).unwrap_or(known.len())];
            requests.counts.get_or_create(&[method, ("outcome", outcome)]).inc();
            requests.durations.get_or_create(&[method]).observe(began.elapsed().as_secs_f64());
            Ok(response)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_has_its_label() {
        let file = include_str!("../../../proto/wire/client.proto");
        let service = file.split_once("service Cell {").unwrap().1.split_once('}').unwrap().0;
        let methods =
            service.lines().filter_map(|it| it.trim().strip_prefix("rpc ")?.split('(').next());
        assert_eq!(methods.collect::<Vec<_>>(), METHODS);
    }
}
