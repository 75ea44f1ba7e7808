//! Draws changes of who belongs to the cell. There are few keys and secrets, so that they meet again.

use cell::live::{Member, MemberChange};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// Returns a text of the length of keys and secrets.
pub(crate) fn text(kind: &str, number: u32) -> String {
    format!("{kind:-<42}{number}")
}

fn member(random: &mut ChaCha8Rng, user: &str) -> Member {
    match random.random_range(0..5) {
        0 => Member::Replica(random.random_range(1..4)),
        1 | 2 => Member::Machine(format!("new-{}", random.random_range(0..3))),
        _ => Member::User(user.to_owned()),
    }
}

/// Draws a change that this user asks for.
pub(crate) fn change(random: &mut ChaCha8Rng, user: &str, is_admin: bool) -> MemberChange {
    let secret = text("secret", random.random_range(0..4));
    match random.random_range(0..10) {
        0..=3 if is_admin => {
            let any = Member::Machine(String::new());
            let member = if random.random_range(0..3) == 0 { any } else { member(random, user) };
            let for_ms = random.random_range(1_000..120_000);
            MemberChange::Invite { secret, member, for_ms, uses: random.random_range(1..3) }
        }
        4 => MemberChange::Revoke { member: member(random, user) },
        5 if is_admin => MemberChange::NeedProof(random.random_range(0..2) == 0),
        _ => MemberChange::Admit {
            member: member(random, user),
            key: text("key", random.random_range(0..8)),
            secret: (random.random_range(0..4) > 0).then_some(secret),
        },
    }
}
