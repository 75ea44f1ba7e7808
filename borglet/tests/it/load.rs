//! A client on a host of a test, which asks by HTTP again and again and counts its answers.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::fd::AsFd as _;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::cell::until;
use crate::networks::Networks;
use crate::process::DEADLINE;

/// Pause between two requests, so that the machine has time for the cell.
const BETWEEN: Duration = Duration::from_millis(20);

/// How often each body or error came.
type Answers = BTreeMap<String, u32>;

/// The client, which ends when this is dropped.
pub(crate) struct Load(Arc<Mutex<Answers>>);

/// Moves this thread, and those that it starts, to a host.
pub(crate) fn enter(networks: &Networks, host: usize) {
    let network = File::open(networks.file(host)).unwrap();
    move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
}

/// Asks for `/` on a connection, and returns the last line of the answer, or the error.
pub(crate) fn get(stream: io::Result<TcpStream>) -> String {
    let answer = stream.and_then(|mut stream| {
        stream.set_read_timeout(Some(DEADLINE))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer.lines().last().unwrap_or_default().to_owned())
    });
    answer.unwrap_or_else(|error| error.to_string())
}

impl Load {
    /// Begins once the address gives the expected answer.
    pub(crate) fn start(address: String, expected: &str) -> Self {
        until("the service answers", || {
            (get(TcpStream::connect(&address)) == expected).then_some(())
        });
        let answers = Arc::new(Mutex::new(Answers::new()));
        let shared = Arc::downgrade(&answers);
        std::thread::spawn(move || {
            while let Some(answers) = shared.upgrade() {
                *answers.lock().unwrap().entry(get(TcpStream::connect(&address))).or_default() += 1;
                std::thread::sleep(BETWEEN);
            }
        });
        Self(answers)
    }

    /// Returns the answers so far. No request is under way while they are held.
    pub(crate) fn answers(&self) -> MutexGuard<'_, Answers> {
        self.0.lock().unwrap()
    }

    /// Checks that these answers came, and no others.
    pub(crate) fn saw_only(self, expected: &[&str]) {
        until("all answers came", || {
            expected.iter().all(|it| self.answers().contains_key(*it)).then_some(())
        });
        let answers = self.answers();
        assert_eq!(answers.len(), expected.len(), "{answers:?}");
    }
}
