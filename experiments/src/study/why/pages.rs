//! The subfolder `why` of a study. Its pages are not results, so the manifest does not list them and `verify` ignores them.
//! `pages.json` says which runs each page shows, so that no page outlives its runs.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::choice::Duel;
use super::explanation::Explanation;
use crate::folder::{remove, replace};
use crate::output::{json, sha256};
use crate::study::report::{is_inside, rename_to_backup};
use crate::study::results::Records;

const LIST: &str = "why/pages.json";

/// The maximum number of characters that a file's name takes from a policy or a case.
const NAME_PART_MAX: usize = 60;

/// A page, as the study's report links to it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::study) struct Link {
    /// The path within the study's folder.
    pub page: String,
    pub title: String,
    headline: String,
    seed: u64,
    /// A page whose runs came out differently is removed when the study is repeated.
    is_reproduced: bool,
    sha256: String,
    /// The hash of each run's file, by the name of the run.
    runs: BTreeMap<String, String>,
}

pub(super) struct Pages<'a> {
    folder: &'a Path,
    links: Vec<Link>,
}

/// Returns the path of a duel's page. A hash tells apart the duels of one policy in one case.
pub(super) fn path_of(duel: &Duel<'_>) -> String {
    let plain = |name: &str| -> String {
        name.chars()
            .take(NAME_PART_MAX)
            .map(|character| if character.is_ascii_alphanumeric() { character } else { '-' })
            .collect()
    };
    let readable = format!("{}-{}", plain(duel.loser.name), plain(&duel.case));
    let hash = sha256(&json(&(
        duel.loser.name,
        duel.winner.name,
        &duel.case,
        duel.metric,
        duel.loser.sample.seed,
    )));
    let words: Vec<&str> =
        readable.split('-').filter(|word| !word.is_empty()).chain([&hash[..6]]).collect();
    format!("why/{}.html", words.join("-"))
}

impl<'a> Pages<'a> {
    pub(super) fn read(folder: &'a Path) -> Self {
        let mut links: Vec<Link> =
            serde_json::from_slice(&fs::read(folder.join(LIST)).unwrap_or_default())
                .unwrap_or_default();
        links.retain(|link| {
            link.page.starts_with("why/")
                && is_inside(&link.page)
                && folder.join(&link.page).is_file()
        });
        Self { folder, links }
    }

    pub(super) fn into_links(self) -> Vec<Link> {
        self.links
    }

    pub(super) fn has(&self, duel: &Duel<'_>) -> bool {
        self.links.iter().any(|link| link.page == path_of(duel))
    }

    pub(super) fn add(&mut self, duel: &Duel<'_>, explanation: &Explanation) -> anyhow::Result<()> {
        let Explanation { page, title, headline, html, .. } = explanation;
        self.remove(page)?;
        replace(&self.folder.join(page), html.as_bytes())?;
        let runs = [duel.loser.sample, duel.winner.sample]
            .map(|run| (run.request.id(run.seed), run.record.sha256()));
        self.links.push(Link {
            page: page.clone(),
            title: title.clone(),
            headline: headline.clone(),
            seed: duel.loser.sample.seed,
            is_reproduced: explanation.reproduced,
            sha256: sha256(html.as_bytes()),
            runs: runs.into(),
        });
        self.save()
    }

    /// Removes the pages whose runs have left the study, or were repeated.
    pub(super) fn remove_outdated(&mut self, records: &Records) -> anyhow::Result<()> {
        for link in self.links.clone() {
            if !link.is_reproduced
                || !link.runs.iter().all(|(id, hash)| {
                    records.get(id).is_some_and(|record| record.sha256() == *hash)
                })
            {
                self.remove(&link.page)?;
                self.save()?;
            }
        }
        Ok(())
    }

    /// Removes a page. A file that the user wrote or edited is renamed instead.
    fn remove(&mut self, page: &str) -> anyhow::Result<()> {
        let path = self.folder.join(page);
        if let Ok(found) = fs::read(&path) {
            if self.links.iter().any(|link| link.page == page && link.sha256 == sha256(&found)) {
                remove(&path)?;
            } else {
                rename_to_backup(&path)?;
            }
        }
        self.links.retain(|link| link.page != page);
        Ok(())
    }

    fn save(&self) -> anyhow::Result<()> {
        Ok(replace(&self.folder.join(LIST), &json(&self.links))?)
    }
}
