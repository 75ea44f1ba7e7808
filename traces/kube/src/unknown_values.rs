//! Tells the values of a later release from typos.
//!
//! An API server has validated each object that comes from a cluster. If a rule of such an object cannot be read, the rule is
//! newer than this program, and is left out. In a manifest that no cluster has seen, the same rule is an error.

use std::cell::OnceCell;

use super::fault::Fault;

/// Collects what is left out of one object.
#[derive(Debug)]
pub(super) struct UnknownValues {
    /// Whether an API server has accepted the object.
    pub(super) is_from_cluster: bool,
    first: OnceCell<Fault>,
}

impl UnknownValues {
    pub(super) const fn new(is_from_cluster: bool) -> Self {
        Self { is_from_cluster, first: OnceCell::new() }
    }

    /// Returns a rule that was read from the field `key`, or `None` if it is left out.
    pub(super) fn known<T>(&self, key: &str, rule: Result<T, Fault>) -> Result<Option<T>, Fault> {
        match rule {
            Ok(rule) => Ok(Some(rule)),
            Err(fault) => self.leave_out(fault.within(key)).map(|()| None),
        }
    }

    /// Notes a value that cannot be read, or returns the error if no API server has accepted it.
    pub(super) fn leave_out(&self, fault: Fault) -> Result<(), Fault> {
        if !self.is_from_cluster {
            return Err(fault);
        }
        self.first.get_or_init(|| fault);
        Ok(())
    }

    /// Reads the rules in the list `key`, without those that are left out.
    pub(super) fn each_known<'a, T: 'a, U>(
        &self,
        key: &str,
        items: impl IntoIterator<Item = &'a T>,
        read: impl Fn(&'a T) -> Result<U, Fault>,
    ) -> Result<Vec<U>, Fault> {
        let mut rules = Vec::new();
        for (index, item) in items.into_iter().enumerate() {
            rules.extend(self.known(key, read(item).map_err(|fault| fault.at(index)))?);
        }
        Ok(rules)
    }

    /// Describes the first value that was left out, with its field.
    pub(super) fn first(&self) -> Option<String> {
        self.first.get().map(|fault| format!("{}: {}", fault.field(), fault.problem))
    }
}
