//! The placement rules of a job, as the files that this crate writes hold them.

use std::collections::BTreeSet;

use cell::{Constraint, DomainKind, Job, Predicate, Spread, Strength};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rules {
    /// Attribute, test, and the weight of a soft one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) constraints: Vec<(String, Test, Option<u32>)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) spread: Vec<(DomainKind, Option<u32>)>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) different_machines: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Test {
    Equal(String),
    NotEqual(String),
    Less(i64),
    Greater(i64),
    Exists,
    In(BTreeSet<String>),
}

impl Rules {
    pub(crate) fn of(job: &Job) -> Self {
        let constraint = |it: &Constraint| {
            let test = match it.predicate.clone() {
                Predicate::Equal(value) => Test::Equal(value),
                Predicate::NotEqual(value) => Test::NotEqual(value),
                Predicate::Less(bound) => Test::Less(bound),
                Predicate::Greater(bound) => Test::Greater(bound),
                Predicate::Exists => Test::Exists,
                Predicate::In(values) => Test::In(values),
            };
            let weight =
                if let Strength::Soft { weight } = it.strength { Some(weight) } else { None };
            (it.attribute.clone(), test, weight)
        };
        Self {
            constraints: job.constraints.iter().map(constraint).collect(),
            spread: job.spread.iter().map(|it| (it.domain, it.max_per_domain)).collect(),
            different_machines: job.different_machines,
        }
    }

    pub(crate) fn apply(self, job: &mut Job) {
        job.constraints.extend(self.constraints.into_iter().map(|(attribute, test, weight)| {
            let predicate = match test {
                Test::Equal(value) => Predicate::Equal(value),
                Test::NotEqual(value) => Predicate::NotEqual(value),
                Test::Less(bound) => Predicate::Less(bound),
                Test::Greater(bound) => Predicate::Greater(bound),
                Test::Exists => Predicate::Exists,
                Test::In(values) => Predicate::In(values),
            };
            let strength =
                weight.map_or(Strength::Hard, |it| Strength::Soft { weight: it.clamp(1, 1000) });
            Constraint { attribute, predicate, strength }
        }));
        job.spread.extend(
            self.spread
                .into_iter()
                .map(|(domain, max_per_domain)| Spread { domain, max_per_domain }),
        );
        job.different_machines |= self.different_machines;
    }
}
