//! Stores floats as their bits, because JSON readers may round the last digit, and a decision could follow it.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) trait Floats {
    type Bits: Serialize + for<'de> Deserialize<'de>;

    fn bits(&self) -> Self::Bits;
    fn of(bits: Self::Bits) -> Self;
}

impl Floats for f64 {
    type Bits = u64;

    fn bits(&self) -> u64 {
        self.to_bits()
    }

    fn of(bits: u64) -> Self {
        Self::from_bits(bits)
    }
}

impl Floats for BTreeMap<u64, f64> {
    type Bits = Vec<(u64, u64)>;

    fn bits(&self) -> Self::Bits {
        self.iter().map(|(&key, value)| (key, value.to_bits())).collect()
    }

    fn of(bits: Self::Bits) -> Self {
        bits.into_iter().map(|(key, value)| (key, f64::from_bits(value))).collect()
    }
}

pub(crate) fn serialize<S: Serializer>(floats: &impl Floats, to: S) -> Result<S::Ok, S::Error> {
    floats.bits().serialize(to)
}

pub(crate) fn deserialize<'de, T: Floats, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    T::Bits::deserialize(from).map(T::of)
}
