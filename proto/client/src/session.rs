//! Sessions, in which each change is carried out once.

use std::borrow::BorrowMut;

use cell::live::{Done, Op, Request};
use proto::mutate::Mutation;
use proto::wire;

use crate::{Client, Error, Repeat, answer, wrong_answer};

/// Session of a user with the cell, in which each request has a number. A request keeps its number
/// over all attempts, so the cell carries it out once (Ongaro, "Consensus", §6.3).
///
/// `C` is a [`Client`], or a reference to one.
#[derive(Debug)]
pub struct Session<C> {
    client: C,
    user: String,
    number: u64,
    sequence: u64,
}

impl<C: BorrowMut<Client>> Session<C> {
    /// Opens a session.
    ///
    /// # Errors
    /// If no replica opens one in time.
    pub async fn open(client: C, user: &str) -> Result<Self, Error> {
        let mut session = Self { client, user: user.to_owned(), number: 0, sequence: 0 };
        match session.change(Op::OpenSession).await? {
            Done::Session(number) => {
                session.number = number;
                session.sequence = 0;
                Ok(session)
            }
            Done::Done | Done::Job { .. } | Done::Some { .. } => Err(wrong_answer()),
        }
    }

    /// Returns the identity of the next request: user, session and number.
    pub fn next_request(&mut self) -> Request {
        self.sequence += 1;
        Request {
            user: self.user.clone(),
            session: self.number,
            sequence: self.sequence,
            answered_below: self.sequence,
        }
    }

    /// Has the cell carry out a change, once.
    ///
    /// # Errors
    /// If the cell rejects the change, or no replica answers in time.
    pub async fn change(&mut self, op: Op) -> Result<Done, Error> {
        // An unused session harms nobody.
        let matters = op != Op::OpenSession;
        let message = wire::MutateRequest::try_from(Mutation { request: self.next_request(), op })?;
        let done = self.client().ask(Repeat::Freely, |mut service| {
            let message = message.clone();
            async move { answer(service.mutate(message).await) }
        });
        done.await.map_err(|error| if matters { error.of_sent_change() } else { error })
    }

    /// Returns the client, for questions between two changes.
    pub fn client(&mut self) -> &mut Client {
        self.client.borrow_mut()
    }
}
