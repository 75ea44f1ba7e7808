//! Links to masters: what they want arrives here, reports and refusals leave.

use cell::live::Roster;
use proto::link::{FromMachine, batches, read_from_master};
use proto::wire;
use proto::wire::borglet_server::Borglet;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{Replies, Service, internal, stopping};
use crate::machine::Event;

/// Maximum number of messages queued for one master. Further ones are dropped; the next poll makes
/// up for them.
const LISTENER_COUNT_MAX: usize = 64;

#[tonic::async_trait]
impl Borglet for Service {
    type LinkStream = Replies<wire::FromBorglet>;

    async fn link(
        &self,
        request: Request<Streaming<wire::FromMaster>>,
    ) -> Result<Response<Self::LinkStream>, Status> {
        let mut from_master = request.into_inner();
        let (listener, mut said) = mpsc::channel::<FromMachine>(LISTENER_COUNT_MAX);
        self.events.send(Event::Listen(listener)).map_err(|_| stopping())?;
        let (sender, receiver) = mpsc::channel(LISTENER_COUNT_MAX);
        let (events, machine) = (self.events.clone(), self.host.name.clone());
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    batch = from_master.message() => {
                        let read = match batch {
                            Ok(Some(batch)) => read_from_master(batch).map_err(Status::from),
                            Ok(None) => return,
                            Err(status) => Err(status),
                        };
                        let messages = match read {
                            Ok(messages) => messages,
                            Err(status) => return drop(sender.send(Err(status)).await),
                        };
                        for message in messages {
                            match message {
                                Ok(message) if message.machine == machine => {
                                    if events.send(Event::Master(message.message)).is_err() {
                                        return;
                                    }
                                }
                                Ok(message) => tracing::debug!(to = message.machine, "ignoring a message for another machine"),
                                Err(error) => tracing::warn!(%error, "ignoring a malformed message from a master"),
                            }
                        }
                    }
                    first = said.recv() => {
                        let Some(first) = first else { return };
                        let mut messages = Vec::new();
                        let mut next = Some(first);
                        while let Some(message) = next {
                            match wire::FromMachine::try_from(message) {
                                Ok(message) => messages.push(message),
                                Err(error) => tracing::error!(%error, "cannot encode a message for the master"),
                            }
                            next = said.try_recv().ok();
                        }
                        for messages in batches(messages) {
                            if sender.send(Ok(wire::FromBorglet { messages })).await.is_err() {
                                return;
                            }
                        }
                    }
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }

    async fn know(
        &self,
        request: Request<wire::Roster>,
    ) -> Result<Response<wire::KnowReply>, Status> {
        let roster = Roster::try_from(request.into_inner())?;
        let members = self.members.clone();
        tokio::task::spawn_blocking(move || members.learn(roster)).await.map_err(internal)?;
        Ok(Response::new(wire::KnowReply {}))
    }
}
