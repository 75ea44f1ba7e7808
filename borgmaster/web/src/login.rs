//! One-time codes, which a browser exchanges for its bearer token.
//!
//! A link passes through terminals, command lines and the browser's history, so it holds a code that is worthless once
//! used. The code is in the fragment, which no proxy or log sees.

use std::collections::VecDeque;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cell::live::Timestamp;

/// Time for which a link works: long enough to set up an SSH tunnel.
const CODE_MS: u64 = 600_000;

/// Maximum number of unused codes of one user; the oldest goes first.
const CODE_COUNT_MAX: usize = 16;

/// Maximum number of all unused codes. Callers who may act as any user can make up names.
const ALL_COUNT_MAX: usize = 4_096;

/// The codes that one replica has given out.
#[derive(Debug)]
pub struct Logins {
    url: String,
    codes: Mutex<VecDeque<Code>>,
}

#[derive(Debug)]
struct Code {
    hash: String,
    user: String,
    token: String,
    made_at: Timestamp,
}

impl Logins {
    /// Time for which a login lasts: a working day.
    pub const SESSION_MS: u64 = 12 * 3_600_000;

    /// Returns the logins of the page at an origin.
    #[must_use]
    pub fn new(url: String) -> Self {
        Self { url, codes: Mutex::default() }
    }

    /// Returns the origin of the page.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns a link that gives a user's token to the first browser that opens it.
    ///
    /// # Errors
    /// If the system gives out no random numbers.
    pub fn link(&self, user: &str, token: String, now: Timestamp) -> io::Result<String> {
        let code = callers::secret()?;
        let mut codes = self.codes(now);
        if codes.iter().filter(|it| it.user == user).count() >= CODE_COUNT_MAX {
            let oldest = codes.iter().position(|it| it.user == user);
            oldest.and_then(|at| codes.remove(at));
        } else if codes.len() >= ALL_COUNT_MAX {
            codes.pop_front();
        }
        let (hash, user) = (callers::hash(&code), user.to_owned());
        codes.push_back(Code { hash, user, token, made_at: now });
        Ok(format!("{}/#code={code}", self.url))
    }

    /// Returns the token for a code, once.
    pub(crate) fn redeem(&self, code: &str, now: Timestamp) -> Option<String> {
        let (hash, mut codes) = (callers::hash(code), self.codes(now));
        let at = codes.iter().position(|it| it.hash == hash)?;
        codes.remove(at).map(|it| it.token)
    }

    fn codes(&self, now: Timestamp) -> MutexGuard<'_, VecDeque<Code>> {
        let mut codes = self.codes.lock().unwrap_or_else(PoisonError::into_inner);
        codes.retain(|it| now.since_ms(it.made_at) < CODE_MS);
        codes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_works_once_and_in_time_and_no_other_user_pushes_it_out() {
        let logins = Logins::new("http://localhost:1".to_owned());
        let code = |user: &str| {
            let link = logins.link(user, format!("token of {user}"), Timestamp(0)).unwrap();
            link.strip_prefix("http://localhost:1/#code=").unwrap().to_owned()
        };
        let (first, second) = (code("ann"), code("ann"));
        let of_ben: Vec<String> = (0..=CODE_COUNT_MAX).map(|_| code("ben")).collect();
        assert_eq!(logins.redeem(&of_ben[0], Timestamp(0)), None);
        assert_eq!(logins.redeem(&first, Timestamp(CODE_MS - 1)).unwrap(), "token of ann");
        assert_eq!(logins.redeem(&first, Timestamp(CODE_MS - 1)), None);
        assert_eq!(logins.redeem(&second, Timestamp(CODE_MS)), None);
    }
}
