//! Bearer tokens, for HTTP clients that cannot prove a member's key: browsers and Prometheus.
//!
//! A replica signs how a caller authenticated to it. Whoever knows the roster can check the token, so it survives a
//! failover and needs no entry in the log. The proof in it is looked up again at each use: a token ends when its
//! user's key or its replica's key is revoked, and one from a cell without authentication ends with that.
//!
//! The format is `CLAIMS.SIGNATURE`: JSON and its Ed25519 signature, both in base64url.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cell::live::{Member, Timestamp};
use ring::signature::{ED25519, UnparsedPublicKey};
use serde::{Deserialize, Serialize};

use crate::{Caller, Proof, Trust};

/// Prefix of what is signed, for domain separation: the same key signs TLS handshakes.
const CONTEXT: &[u8] = b"cell-manager bearer token 1\0";

/// What a token may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// Metrics alone, without a time limit.
    Metrics,
    /// The web page and metrics.
    Page {
        /// End of the login.
        until: Timestamp,
    },
}

/// Holder of a valid token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// Who asked for the token, as the cell knows them now.
    pub caller: Caller,
    /// User in whose name they asked.
    pub user: String,
    /// What the token may read.
    pub scope: Scope,
}

#[derive(Serialize, Deserialize)]
struct Claims {
    issuer: String,
    proof: Proof,
    user: String,
    scope: Scope,
}

impl Trust {
    /// Signs a token for the caller with this proof. Whether that caller may act as `user` is not checked here.
    #[must_use]
    pub fn issue(&self, proof: Proof, user: &str, scope: Scope) -> String {
        let claims =
            Claims { issuer: self.public().to_owned(), proof, user: user.to_owned(), scope };
        let claims = serde_json::to_vec(&claims).expect("claims are plain data");
        let signature = self.signer.sign(&[CONTEXT, &claims].concat());
        format!("{}.{}", URL_SAFE_NO_PAD.encode(claims), URL_SAFE_NO_PAD.encode(signature))
    }

    /// Returns the holder of a token; `None` if it is forged, expired or revoked.
    #[must_use]
    pub fn bearer(&self, token: &str, now: Timestamp) -> Option<Bearer> {
        let decode = |text| URL_SAFE_NO_PAD.decode(text).ok();
        let (claims, signature) = token.split_once('.')?;
        let (claims, signature) = (decode(claims)?, decode(signature)?);
        let Claims { issuer, proof, user, scope } = serde_json::from_slice(&claims).ok()?;
        let is_replica = matches!(self.roster().keys.get(&issuer), Some(Member::Replica(_)));
        let is_expired = matches!(scope, Scope::Page { until } if until <= now);
        if is_expired || !(is_replica || issuer == self.public()) {
            return None;
        }
        let key = UnparsedPublicKey::new(&ED25519, decode(&issuer)?);
        key.verify(&[CONTEXT, &claims].concat(), &signature).ok()?;
        let caller = if self.needs_proof() { self.caller(&proof) } else { Caller::Trusted };
        (caller != Caller::Unknown).then_some(Bearer { caller, user, scope })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cell::live::Roster;

    use super::*;
    use crate::{Key, Security};

    const NOW: Timestamp = Timestamp(1_000);

    fn program() -> Arc<Trust> {
        Trust::new(&Key::random().unwrap(), Security::Warn).unwrap()
    }

    fn closed(keys: &[(&str, Member)]) -> Arc<Roster> {
        let keys = keys.iter().map(|(key, member)| ((*key).to_owned(), member.clone())).collect();
        Arc::new(Roster { needs_proof: true, keys, ..Roster::default() })
    }

    #[test]
    fn a_token_holds_at_other_members_until_it_expires_or_a_key_is_revoked() {
        let (issuer, other) = (program(), program());
        let replica = (issuer.public(), Member::Replica(1));
        let ann = ("a", Member::User("ann".to_owned()));
        let scope = Scope::Page { until: Timestamp(1_001) };
        let token = issuer.issue(Proof::Key("a".to_owned()), "ann", scope);
        other.learn(&closed(&[replica.clone(), ann.clone()]));
        let caller = Caller::User("ann".to_owned());
        assert_eq!(other.bearer(&token, NOW), Some(Bearer { caller, user: "ann".into(), scope }));
        assert_eq!(other.bearer(&token, Timestamp(1_001)), None);
        for left in [replica, ann] {
            other.learn(&closed(&[left]));
            assert_eq!(other.bearer(&token, NOW), None);
        }
    }

    #[test]
    fn only_replicas_sign_and_claims_cannot_be_changed() {
        let (replica, machine, user, checker) = (program(), program(), program(), program());
        checker.learn(&closed(&[
            (replica.public(), Member::Replica(1)),
            (machine.public(), Member::Machine("m".to_owned())),
            (user.public(), Member::User("ann".to_owned())),
        ]));
        let by = |it: &Trust, user| it.issue(Proof::Kernel(Caller::Trusted), user, Scope::Metrics);
        let (ann, ben) = (by(&replica, "ann"), by(&replica, "ben"));
        assert!(checker.bearer(&ann, NOW).is_some());
        let mixed =
            format!("{}.{}", ben.split_once('.').unwrap().0, ann.split_once('.').unwrap().1);
        for bad in [by(&machine, "ann"), by(&user, "ann"), mixed, ".".to_owned(), String::new()] {
            assert_eq!(checker.bearer(&bad, NOW), None, "{bad}");
        }
    }

    /// Operators keep a token for metrics in a file.
    #[test]
    fn a_token_of_version_1_is_still_read() {
        let token = "eyJpc3N1ZXIiOiJuRUJqYnNTdEhWN29HVm4tUHNrUUg0bDNFMVRkbG12ck1NV2NrcEJHRmkwIiwicHJvb2Yi\
            OnsiS2VybmVsIjoiVHJ1c3RlZCJ9LCJ1c2VyIjoicm9vdCIsInNjb3BlIjoiTWV0cmljcyJ9.smuCslLDFbs\
            Bwvy_ylDGbq7J0qJNokJ7yXEJcJ0z_6o8rn8jsip6scCSfH_SohF3jZ6jMx1TI61tMO65jkFtDA";
        let borglet = program();
        borglet
            .learn(&closed(&[("nEBjbsStHV7oGVn-PskQH4l3E1TdlmvrMMWckpBGFi0", Member::Replica(1))]));
        let expected =
            Bearer { caller: Caller::Trusted, user: "root".into(), scope: Scope::Metrics };
        assert_eq!(borglet.bearer(token, NOW), Some(expected));
    }

    #[test]
    fn a_token_without_proof_ends_when_the_cell_requires_authentication() {
        let replica = program();
        let token = replica.issue(Proof::Nothing([127, 0, 0, 1].into()), "admin", Scope::Metrics);
        assert_eq!(replica.bearer(&token, NOW).unwrap().caller, Caller::Trusted);
        replica.learn(&closed(&[]));
        assert_eq!(replica.bearer(&token, NOW), None);
    }
}
