//! Differences between two directories, in pieces of a bounded size, and the copy that follows them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Directory, Endpoint, OfUser, Service};

/// Number of services, endpoints and ports after which a piece of news is full. Each has a few names of at most
/// 256 bytes, so that a piece stays far below the size of a message.
pub const NEWS_ITEM_COUNT_MAX: usize = 4_000;

/// The services that a follower asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// Whether it asks for all.
    pub is_all: bool,
    /// Whether it asks for those with public ports.
    pub has_public: bool,
    /// Users for whose services it asks.
    pub users: Vec<String>,
    /// Names of jobs or services that it asks for.
    pub names: Vec<String>,
}

impl Scope {
    /// All services of the cell.
    pub const ALL: Self =
        Self { is_all: true, has_public: true, users: Vec::new(), names: Vec::new() };

    fn has(&self, service: &Service) -> bool {
        self.is_all
            || (self.has_public && service.is_public())
            || self.users.contains(&service.user)
            || self.names.iter().any(|name| *name == service.job || *name == service.name)
    }
}

/// A piece of the difference between two directories. One without services is a sign of life.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct News {
    /// [`Directory::cell`].
    pub cell: String,
    /// [`Directory::index`].
    pub index: u64,
    /// [`Directory::is_mass_loss`].
    pub is_mass_loss: bool,
    /// Whether the whole directory begins here, so that the follower forgets what it had.
    pub is_whole: bool,
    /// Whether more pieces of this difference follow.
    pub has_more: bool,
    /// Services that are new or changed.
    pub services: Vec<ServiceNews>,
    /// Services that are gone.
    pub gone: Vec<GoneService>,
}

/// Change of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceNews {
    /// The service, with its new and changed endpoints alone.
    pub service: Service,
    /// Indexes of the endpoints that are gone.
    pub gone: Vec<u32>,
}

/// A service that is gone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoneService {
    /// Owner of the job.
    pub user: String,
    /// Name of the job.
    pub job: String,
}

/// Pieces of news while they are filled.
struct Pieces {
    full: Vec<News>,
    last: News,
    item_count: usize,
}

impl Pieces {
    /// Returns the piece that takes so many more items.
    fn room(&mut self, count: usize) -> &mut News {
        if self.item_count >= NEWS_ITEM_COUNT_MAX {
            let services = std::mem::take(&mut self.last.services);
            let gone = std::mem::take(&mut self.last.gone);
            self.full.push(News { has_more: true, services, gone, ..self.last.clone() });
            (self.last.is_whole, self.item_count) = (false, 0);
        }
        self.item_count += count;
        &mut self.last
    }

    /// Returns the entry of a service that takes so many more items.
    fn about(&mut self, of: &Service, count: usize) -> &mut ServiceNews {
        let entries = &mut self.room(count).services;
        if entries.last().is_none_or(|it| it.service.job != of.job || it.service.user != of.user) {
            let (user, job, name) = (of.user.clone(), of.job.clone(), of.name.clone());
            let service =
                Service { user, job, name, ports: of.ports.clone(), endpoints: Vec::new(), ..*of };
            entries.push(ServiceNews { service, gone: Vec::new() });
        }
        entries.last_mut().expect("there is one by now")
    }

    fn compare(&mut self, old: &[Endpoint], new: &Service) {
        let find = |all: &[Endpoint], index| all.binary_search_by_key(&index, |it| it.index).ok();
        self.about(new, 1 + new.ports.len());
        for endpoint in &new.endpoints {
            if find(old, endpoint.index).is_none_or(|at| old[at] != *endpoint) {
                self.about(new, 1 + endpoint.ports.len()).service.endpoints.push(endpoint.clone());
            }
        }
        for endpoint in old.iter().filter(|it| find(&new.endpoints, it.index).is_none()) {
            self.about(new, 1).gone.push(endpoint.index);
        }
    }
}

impl Directory {
    /// Returns the news, at least one piece, that bring a follower from an older directory to this one; without
    /// an older one, the whole.
    #[must_use]
    pub fn news_since(&self, older: Option<&Self>, scope: &Scope) -> Vec<News> {
        let (cell, index, is_mass_loss) = (self.cell.clone(), self.index, self.is_mass_loss);
        let last = News { cell, index, is_mass_loss, is_whole: older.is_none(), ..News::default() };
        let mut pieces = Pieces { full: Vec::new(), last, item_count: 0 };
        let (empty, none) = (Self::default(), Arc::new(OfUser::new()));
        let older = older.unwrap_or(&empty);
        let former = older.users.keys().filter(|user| !self.users.contains_key(*user));
        for user in self.users.keys().chain(former) {
            let [old, new] = [older, self].map(|it| it.users.get(user).unwrap_or(&none));
            if Arc::ptr_eq(old, new) {
                continue;
            }
            for service in new.values().filter(|it| scope.has(it)) {
                let known = old.get(&service.job).filter(|it| scope.has(it));
                if known != Some(service) {
                    pieces.compare(known.map_or(&[], |it| &it.endpoints), service);
                }
            }
            for service in old.values().filter(|it| scope.has(it)) {
                if new.get(&service.job).is_none_or(|it| !scope.has(it)) {
                    let gone = GoneService { user: user.clone(), job: service.job.clone() };
                    pieces.room(1).gone.push(gone);
                }
            }
        }
        pieces.full.push(pieces.last);
        pieces.full
    }
}

/// A copy of a directory that follows news.
#[derive(Debug, Default)]
pub struct Follower(Directory);

impl Follower {
    /// Takes a piece of news in. Returns the directory, unless more pieces have to follow.
    pub fn take(&mut self, news: News) -> Option<&Directory> {
        let News { cell, index, is_mass_loss, is_whole, has_more, services, gone } = news;
        let users = if is_whole { BTreeMap::new() } else { std::mem::take(&mut self.0.users) };
        self.0 = Directory { cell, index, is_mass_loss, users };
        for ServiceNews { service, gone } in services {
            let gone: BTreeSet<u32> = gone.into_iter().collect();
            let known = self.0.get(&service.user, &service.job).into_iter();
            let stay = known.flat_map(|it| &it.endpoints).filter(|it| !gone.contains(&it.index));
            let all: BTreeMap<u32, Endpoint> =
                stay.cloned().chain(service.endpoints).map(|it| (it.index, it)).collect();
            self.0.put(Service { endpoints: all.into_values().collect(), ..service });
        }
        for GoneService { user, job } in gone {
            self.0.remove(&user, &job);
        }
        (!has_more).then_some(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn service(user: u8, job: u8, tasks: impl IntoIterator<Item = (u32, bool)>) -> Service {
        let endpoint = |(index, is_serving)| Endpoint { index, is_serving, ..Endpoint::default() };
        let endpoints: Vec<Endpoint> = tasks.into_iter().map(endpoint).collect();
        let name = format!("of-{}", endpoints.len());
        Service {
            user: user.to_string(),
            job: job.to_string(),
            name,
            endpoints,
            ..Service::default()
        }
    }

    fn directory(services: impl IntoIterator<Item = Service>) -> Directory {
        let mut directory = Directory::default();
        services.into_iter().for_each(|it| _ = directory.put(it));
        directory
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_follower_has_what_it_asked_for_after_every_change(
            steps in vec(vec((0..3_u8, 0..3_u8, btree_map(0..4_u32, any::<bool>(), 0..4)), 0..6), 1..6)
        ) {
            let scope = Scope { users: vec!["0".into()], names: vec!["of-2".into()], ..Scope::default() };
            let (mut follower, mut older) = (Follower::default(), None);
            for step in steps {
                let now = directory(step.into_iter().map(|(user, job, tasks)| service(user, job, tasks)));
                let asked = now.services().filter(|it| it.user == "0" || it.endpoints.len() == 2);
                let asked = directory(asked.map(|it| (**it).clone()));
                let news = now.news_since(older.as_ref(), &scope).remove(0);
                prop_assert_eq!(follower.take(news), Some(&asked));
                older = Some(now);
            }
        }
    }

    #[test]
    fn a_large_service_comes_in_pieces_and_then_by_its_differences() {
        let with = |ill| directory([service(0, 0, (0..10_000).map(|index| (index, index != ill)))]);
        let (first, second, mut follower) = (with(1), with(2), Follower::default());
        let pieces = first.news_since(None, &Scope::ALL).into_iter();
        let seen: Vec<_> = pieces.map(|news| follower.take(news).cloned()).collect();
        assert_eq!(seen, [None, None, Some(first.clone())]);
        let news = second.news_since(Some(&first), &Scope::ALL).remove(0);
        assert_eq!(news.services[0].service.endpoints.len(), 2);
        assert_eq!(follower.take(news), Some(&second));
    }
}
