//! Names of this machine's users.

use nix::unistd::{Uid, User};

/// Returns the name of an account, if this machine has one with that number.
pub(crate) fn name(uid: Uid) -> Option<String> {
    Some(User::from_uid(uid).ok()??.name)
}

/// Returns the name of the user who runs this program: `$USER`, or the account's name where that is not set, as in
/// most containers.
#[must_use]
pub fn system_user() -> Option<String> {
    std::env::var("USER").ok().filter(|it| !it.is_empty()).or_else(|| name(Uid::effective()))
}
