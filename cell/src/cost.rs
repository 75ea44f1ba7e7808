//! What a machine costs in money and power, and series over time.
//!
//! The terms are kept among a machine's attributes, so that they go wherever it is copied or stored.

use crate::Machine;

/// The terms of a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Terms {
    /// The price of an hour.
    pub price: Option<f64>,
    /// Seconds from asking for it to its first task.
    pub boot_s: f64,
    /// Watts when it is idle, and at full load.
    pub power: Option<[f64; 2]>,
    /// Whether it can be taken away.
    pub is_spot: bool,
    /// Whether an autoscaler can ask for it and return it.
    pub is_for_rent: bool,
    /// Whether it is not there until it is asked for.
    pub is_spare: bool,
}

const KEYS: [&str; 7] = [
    "terms/price",
    "terms/boot",
    "terms/idle",
    "terms/peak",
    "terms/spot",
    "terms/rent",
    "terms/spare",
];

impl Machine {
    /// Returns its terms.
    #[must_use]
    pub fn terms(&self) -> Terms {
        // A large catalogue has 100,000 machines, and one walk is faster than seven lookups.
        let mut numbers = [None; KEYS.len()];
        for (key, value) in &self.attributes {
            if let Some(position) = KEYS.iter().position(|known| known == key) {
                numbers[position] =
                    value.parse().ok().filter(|number| (0.0..=1e9).contains(number));
            }
        }
        let [price, boot_s, idle, peak, flags @ ..] = numbers;
        let [is_spot, is_for_rent, is_spare] = flags.map(|it| it.is_some());
        Terms {
            price,
            boot_s: boot_s.unwrap_or(0.0),
            power: idle.zip(peak).map(Into::into),
            is_spot,
            is_for_rent,
            is_spare,
        }
    }

    /// Sets them.
    pub fn set_terms(&mut self, terms: Terms) {
        let Terms { price, boot_s, power, is_spot, is_for_rent, is_spare } = terms;
        let numbers = [
            price,
            Some(boot_s).filter(|&it| it > 0.0),
            power.map(|it| it[0]),
            power.map(|it| it[1]),
        ];
        let flags = [is_spot, is_for_rent, is_spare].map(|it| it.then_some(1.0));
        for (key, number) in KEYS.into_iter().zip(numbers.into_iter().chain(flags)) {
            match number {
                Some(number) => self.attributes.insert(key.to_owned(), number.to_string()),
                None => self.attributes.remove(key),
            };
        }
    }
}

/// A step function: microseconds in ascending order, each with the finite value that holds from then on.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Series(pub Vec<(u64, f64)>);

impl Eq for Series {}

impl Series {
    /// Returns the value at a time, and the time of the next one; `u64::MAX` without. The first also holds before its time.
    #[must_use]
    pub fn at(&self, time_us: u64) -> (f64, u64) {
        let next = self.0.partition_point(|it| it.0 <= time_us).max(1);
        (self.0.get(next - 1).map_or(0.0, |it| it.1), self.0.get(next).map_or(u64::MAX, |it| it.0))
    }
}
