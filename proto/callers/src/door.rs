//! Decides which callers a service answers.

use std::sync::Arc;

use tonic::service::Interceptor;
use tonic::{Request, Status};

use crate::trust::Proof;
use crate::{Audit, Caller, Refusals, Trust};

/// The check of all calls to a service, with `InterceptedService::new(service, door)`.
#[derive(Clone, Debug)]
pub struct Door {
    trust: Arc<Trust>,
    /// Whether only the cell's own programs are let in.
    is_strict: bool,
    audit: Audit,
    strangers: Refusals,
    /// Refusals of members who are none of the cell's own programs.
    members: Refusals,
}

impl Door {
    /// Returns a check for a service that users call.
    #[must_use]
    pub fn for_users(trust: Arc<Trust>, audit: Audit) -> Self {
        Self {
            trust,
            is_strict: false,
            audit,
            strangers: Refusals::default(),
            members: Refusals::default(),
        }
    }

    /// Returns a check for a service that the cell's own programs call.
    #[must_use]
    pub fn for_programs(trust: Arc<Trust>, audit: Audit) -> Self {
        Self { is_strict: true, ..Self::for_users(trust, audit) }
    }

    /// Notes an unknown caller in the logs, but not each one.
    fn tell(&self, request: &Request<()>) {
        let who = self.trust.name_of(request);
        if let Some(count) = self.strangers.note(&self.audit, &who, "call", "") {
            tracing::warn!(
                count,
                "refused callers that nobody knows; they may be tasks of this machine"
            );
        }
    }

    /// Returns who asks. Where nobody has to prove that, everybody is trusted.
    fn caller(&self, request: &Request<()>) -> Caller {
        let proof = request.extensions().get::<Proof>();
        let known = proof.map_or(Caller::Unknown, |proof| self.trust.caller(proof));
        if self.trust.needs_proof() {
            return known;
        }
        if let Some(proof) = proof.filter(|_| known == Caller::Unknown) {
            self.trust.met(proof);
        }
        Caller::Trusted
    }
}

impl Interceptor for Door {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let caller = self.caller(&request);
        if caller == Caller::Unknown {
            self.tell(&request);
            return Err(unknown());
        }
        if self.is_strict && !matches!(caller, Caller::Trusted | Caller::Replica(_)) {
            self.members.note(&self.audit, &self.trust.name_of(&request), "call as master", "");
            return Err(Status::permission_denied("only the cell's own programs may call this"));
        }
        request.extensions_mut().insert(caller);
        Ok(request)
    }
}

/// Returns who sent a request that a [`Door`] let in.
#[must_use]
pub fn caller_of<T>(request: &Request<T>) -> Caller {
    request.extensions().get().cloned().unwrap_or(Caller::Unknown)
}

pub(crate) fn unknown() -> Status {
    Status::unauthenticated(
        "this cell does not know you: `borgcfg login` with a join token changes that, and an administrator \
         makes one with `borgcfg users invite`; a task is known only if it runs under its owner's account",
    )
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use cell::live::{Member, Roster};
    use tonic::Code;

    use super::*;
    use crate::{Key, Security};

    fn ask(mut door: Door, proof: Option<&Proof>) -> Result<Caller, Code> {
        let mut request = Request::new(());
        if let Some(proof) = proof {
            request.extensions_mut().insert(proof.clone());
        }
        door.call(request).map(|it| caller_of(&it)).map_err(|status| status.code())
    }

    #[test]
    fn a_closed_door_lets_in_whom_it_is_for() {
        let ann = || Caller::User("ann".to_owned());
        let nobody = Proof::Nothing(IpAddr::from([192, 0, 2, 1]));
        let trust = Trust::new(&Key::random().unwrap(), Security::Warn).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("audit.jsonl");
        let audit = Audit::open(&file).unwrap();
        let [users, programs] =
            [Door::for_users, Door::for_programs].map(|it| it(trust.clone(), audit.clone()));
        // An open one takes everybody's word, and remembers it.
        assert_eq!(ask(programs.clone(), Some(&nobody)), Ok(Caller::Trusted));
        for key in ["a", "x"] {
            ask(users.clone(), Some(&Proof::Key(key.to_owned()))).unwrap();
        }
        let strangers = || trust.strangers().into_iter().map(|(name, ..)| name).collect::<Vec<_>>();
        assert_eq!(strangers(), ["192.0.2.1", "unknown key a", "unknown key x"]);

        let keys = [
            ("a".to_owned(), Member::User("ann".to_owned())),
            ("m".to_owned(), Member::Machine("m-1".to_owned())),
            ("r".to_owned(), Member::Replica(2)),
        ];
        let roster = Roster { needs_proof: true, keys: keys.into(), ..Roster::default() };
        trust.learn(&Arc::new(roster.clone()));
        assert_eq!(strangers(), ["192.0.2.1", "unknown key x"]);
        let key = |key: &str| Proof::Key(key.to_owned());
        for door in [&users, &programs] {
            let unknown = [None, Some(nobody.clone()), Some(key("x"))];
            for proof in unknown.into_iter().chain([Some(Proof::Kernel(Caller::Unknown))]) {
                assert_eq!(ask(door.clone(), proof.as_ref()), Err(Code::Unauthenticated));
            }
            let root = Proof::Kernel(Caller::Trusted);
            assert_eq!(ask(door.clone(), Some(&root)), Ok(Caller::Trusted));
            assert_eq!(ask(door.clone(), Some(&key("r"))), Ok(Caller::Replica(2)));
        }
        for proof in [key("a"), Proof::Kernel(ann())] {
            assert_eq!(ask(users.clone(), Some(&proof)), Ok(ann()));
            assert_eq!(ask(programs.clone(), Some(&proof)), Err(Code::PermissionDenied));
        }
        assert_eq!(ask(programs, Some(&key("m"))), Err(Code::PermissionDenied));
        // However many were refused, each service tells each kind of refusal once.
        let told = loop {
            let told = std::fs::read_to_string(&file).unwrap();
            if told.lines().count() >= 3 {
                break told;
            }
            std::thread::yield_now();
        };
        assert_eq!(told.matches("refused, with 0 others before").count(), 3, "{told}");
        // Whoever is revoked is out at the next request.
        trust.learn(&Arc::new(Roster { keys: [].into(), ..roster }));
        assert_eq!(ask(users, Some(&key("a"))), Err(Code::Unauthenticated));
    }

    #[test]
    fn nobody_speaks_for_another() {
        let ann = Caller::User("ann".to_owned());
        assert!(ann.speaks_for("ann").is_ok());
        assert_eq!(ann.speaks_for("ben").unwrap_err().code(), Code::PermissionDenied);
        let machine = Caller::Machine("ann".to_owned());
        assert!(machine.speaks_for("machine/ann").is_ok());
        assert_eq!(machine.speaks_for("ann").unwrap_err().code(), Code::PermissionDenied);
        assert!(Caller::Trusted.speaks_for("ben").is_ok());
        assert!(Caller::Replica(1).speaks_for("ben").is_ok());
        assert_eq!(Caller::Unknown.speaks_for("ann").unwrap_err().code(), Code::Unauthenticated);
    }
}
