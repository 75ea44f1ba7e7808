//! The GPUs in Slurm's lists of generic resources (GRES) and trackable resources (TRES).
//!
//! Source: `Gres` in slurm.conf(5), and sacct(1).

/// Some versions of `sacct` print this hash in the place of the name `gpu`.
const HASHED_NAME: &str = "7696487";

/// One item of a list.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Gpus<'a> {
    pub(crate) gpu_type: Option<&'a str>,
    pub(crate) stated_count: Option<u32>,
    /// Whether a request is for the whole job, and not for each of its nodes.
    pub(crate) is_per_job: bool,
}

impl<'a> Gpus<'a> {
    fn parse(item: &'a str) -> Option<Self> {
        // Sockets or device numbers may follow in parentheses.
        let words = item.trim().split('(').next()?.split([':', '=']);
        let mut words = words.filter(|word| !["gres", "no_consume", ""].contains(word)).peekable();
        let scope = words.next_if(|word| word.starts_with("PER_"));
        words.next_if(|name| ["gpu", HASHED_NAME].contains(&name.trim_start_matches("gres/")))?;

        let stated_count = words.clone().next_back().and_then(|last| last.parse().ok());
        if stated_count.is_some() {
            words.next_back();
        }
        Some(Self { gpu_type: words.next(), stated_count, is_per_job: scope == Some("PER_JOB") })
    }

    pub(crate) fn count(&self) -> u32 {
        self.stated_count.unwrap_or(1)
    }
}

/// Iterates over the GPUs in a list such as `gpu:a100:4(S:0-1),mps:100` or `cpu=8,gres/gpu:t4=1`.
pub(crate) fn gpus(list: &str) -> impl Iterator<Item = Gpus<'_>> {
    // A count in a TRES may be abbreviated, as in `gres/gpu=2K`, and is no type then.
    list.split(',').filter_map(|item| {
        let gpus = Gpus::parse(item)?;
        let count_text =
            item.split_once('=').map(|(_, count)| count).filter(|_| gpus.stated_count.is_none());
        Some(Gpus { gpu_type: gpus.gpu_type.filter(|name| Some(*name) != count_text), ..gpus })
    })
}

/// Writes the GPUs in `gres/gpu=4,gres/gpu:a100=4` as `gpu:a100:4`. A TRES lists their sum next to their types.
pub(crate) fn of_tres(tres: &str) -> String {
    let has_types = gpus(tres).any(|item| item.gpu_type.is_some());
    let items = gpus(tres).filter_map(|item| match item.gpu_type {
        Some(name) => Some(format!("gpu:{name}:{}", item.count())),
        None => (!has_types).then(|| format!("gpu:{}", item.count())),
    });
    items.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_gives_its_type_and_count() {
        for (list, gpu_type, stated_count) in [
            ("gpu", None, None),
            ("gpu:a100", Some("a100"), None),
            ("mps:100, gpu:2080:4(S:0,1)", Some("2080"), Some(4)),
            ("gpu:t4:no_consume:2", Some("t4"), Some(2)),
            ("PER_NODE:gres:gpu:2", None, Some(2)),
            ("7696487:3", None, Some(3)),
            ("cpu=8,gres/gpumem=9,gres/gpu:1g.5gb=2", Some("1g.5gb"), Some(2)),
            ("gres/gpu=2K", None, None),
        ] {
            assert_eq!(
                Vec::from_iter(gpus(list)),
                [Gpus { gpu_type, stated_count, is_per_job: false }],
                "{list}"
            );
        }
    }
}
