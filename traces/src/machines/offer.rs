//! The terms on which machines can be had, as `--cluster`, tables of machines and catalogues write them.

use cell::Machine;
use cell::cost::Terms;
use traces_tables::mapped::units;

use crate::machines::add_alike;

/// The keys of `--cluster`, in the order of their fields in a table.
pub(crate) const KEYS: [&str; 6] = ["price", "boot", "idle", "peak", "spot", "max"];

/// What was written for one type of machines.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Offer {
    terms: Terms,
    watts: [Option<f64>; 2],
    /// The greatest number, of a type that is for rent.
    pub(crate) most: Option<u64>,
}

impl Offer {
    /// Reads a value. An error completes a sentence about it.
    pub(crate) fn set(&mut self, key: &str, text: &str) -> Result<(), &'static str> {
        let (text, is_sound) = (text.trim(), |it: &f64| (0.0..=1e6).contains(it));
        let number = |text: &str| text.trim().parse().ok().filter(is_sound);
        match key {
            "price" => {
                self.terms.price = Some(number(text).ok_or("is no number from 0 to a million")?)
            }
            "boot" => {
                let seconds = number(text).or_else(|| units::duration(text).map(|us| us / 1e6));
                self.terms.boot_s = seconds
                    .filter(|it| (0.0..=43_200.0).contains(it))
                    .ok_or("is no time up to 12h, such as 90s")?;
            }
            "idle" | "peak" => {
                let kilo =
                    text.strip_suffix("kW").and_then(number).map(|it| it * 1e3).filter(is_sound);
                let watts = kilo.or_else(|| number(text.strip_suffix('W').unwrap_or(text)));
                self.watts[usize::from(key == "peak")] =
                    Some(watts.ok_or("is no power up to a megawatt, such as 300W")?);
            }
            "spot" => {
                self.terms.is_spot = match &*text.to_lowercase() {
                    "true" | "yes" | "1" => true,
                    "false" | "no" | "0" => false,
                    _ => return Err("is neither true nor false"),
                }
            }
            _ => self.most = Some(text.parse().map_err(|_| "is no whole number")?),
        }
        Ok(())
    }

    /// Gives a machine the terms, of which so many are there at first. An error has the key to blame.
    pub(crate) fn apply(
        &self,
        machine: &mut Machine,
        count: u64,
        is_listed: bool,
    ) -> Result<(), (&'static str, &'static str)> {
        let mut terms = self.terms;
        terms.is_for_rent = is_listed || self.most.is_some();
        terms.power = match self.watts {
            [None, None] => None,
            [Some(idle), Some(peak)] if idle <= peak => Some([idle, peak]),
            [Some(_), _] => return Err(("idle", "needs a `peak` that is at least as high")),
            [None, _] => return Err(("peak", "needs `idle`")),
        };
        if self.most.is_some_and(|it| it < count) {
            return Err(("max", "is below the count"));
        } else if !terms.is_for_rent && (terms.is_spot || terms.boot_s > 0.0) {
            return Err((
                if terms.is_spot { "spot" } else { "boot" },
                "needs `max`, which puts a type up for rent",
            ));
        }
        machine.set_terms(terms);
        Ok(())
    }
}

/// Adds machines that are not there until an autoscaler asks for them.
pub(crate) fn add_spare(
    machines: &mut Vec<Machine>,
    count: u64,
    model: &Machine,
) -> Result<(), String> {
    let (mut spare, mut terms) = (model.clone(), model.terms());
    terms.is_spare = true;
    spare.set_terms(terms);
    add_alike(machines, count, &spare)
}
