//! Limits how many calls of one proven user or machine a service takes in at a time.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use http_body_util::BodyExt as _;
use tokio::time::{Instant, sleep_until};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;

use crate::{Caller, Proof, Trust, Turns};

/// A service whose calls each have a place in the line of their user, or get a refusal before they are read. It does
/// not count replicas, which pass on the requests of many, or callers whom it cannot tell apart.
#[derive(Clone, Debug)]
pub struct Fair<S> {
    service: S,
    trust: Arc<Trust>,
    turns: Arc<Turns>,
    /// Lines of machines. They are apart, because no user would ever count as alone beside thousands of machines.
    of_machines: Arc<Turns>,
    refusal: Status,
}

impl<S> Fair<S> {
    /// Puts the lines in front of a service, which waits for each call's turn by [`Turns::take`].
    pub fn new(service: S, trust: Arc<Trust>, turns: Arc<Turns>, refusal: Status) -> Self {
        Self { service, trust, turns, of_machines: Arc::default(), refusal }
    }
}

impl<S: NamedService> NamedService for Fair<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for Fair<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let caller = request.extensions().get::<Proof>().map(|proof| self.trust.caller(proof));
        let (turns, name) = match caller {
            Some(Caller::User(name)) => (&self.turns, name),
            Some(Caller::Machine(name)) => (&self.of_machines, name),
            Some(Caller::Unknown | Caller::Replica(_) | Caller::Trusted) | None => {
                return Box::pin(self.service.call(request));
            }
        };
        let place = match turns.enter(&name, Instant::now()) {
            Ok(place) => place,
            Err(refused_at) => {
                let refusal = self.refusal.clone();
                return Box::pin(async move {
                    sleep_until(refused_at).await;
                    Ok(refusal.into_http())
                });
            }
        };
        request.extensions_mut().insert(Arc::clone(&place));
        let answer = self.service.call(request);
        Box::pin(async move {
            let answer = answer.await?;
            // A stream counts until its end.
            Ok(answer.map(|body| {
                Body::new(body.map_frame(move |frame| {
                    let _ = &place;
                    frame
                }))
            }))
        })
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;
    use crate::{Key, PLACE_COUNT_MAX, Security};

    #[derive(Clone)]
    struct Slow;

    impl Service<Request<Body>> for Slow {
        type Response = Response<Body>;
        type Error = Infallible;
        type Future = std::future::Ready<Result<Response<Body>, Infallible>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, _: Request<Body>) -> Self::Future {
            std::future::ready(Ok(Response::new(Body::new("an answer".to_owned()))))
        }
    }

    #[tokio::test]
    async fn a_user_or_machine_with_many_calls_keeps_nobody_out() {
        let trust = Trust::new(&Key::random().unwrap(), Security::Required).unwrap();
        let mut fair = Fair::new(Slow, trust, Arc::default(), Status::resource_exhausted("busy"));
        let mut call = async |caller: Caller| {
            let mut request = Request::new(Body::empty());
            request.extensions_mut().insert(Proof::Kernel(caller));
            let answer = fair.call(request).await.unwrap();
            let code = Status::from_header_map(answer.headers()).map(|status| status.code());
            (answer, code)
        };
        for kind in [Caller::User, Caller::Machine] {
            let ann = || kind("ann".to_owned());
            let mut unread = Vec::new();
            for _ in 0..PLACE_COUNT_MAX {
                let (answer, code) = call(ann()).await;
                assert_eq!(code, None);
                unread.push(answer);
            }
            assert_eq!(call(ann()).await.1, Some(Code::ResourceExhausted));
            assert_eq!(call(kind("ben".to_owned())).await.1, None);
            assert_eq!(call(Caller::Trusted).await.1, None);
            unread.pop();
            assert_eq!(call(ann()).await.1, None);
        }
    }
}
