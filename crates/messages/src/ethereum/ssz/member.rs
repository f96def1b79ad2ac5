//! Reads one member of a JSON object, at any place in it.

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, Visitor};
use std::fmt;

/// Reads the member with this name, and ignores all others.
#[derive(Clone, Copy)]
pub(in crate::ethereum) struct Member<S> {
    pub(in crate::ethereum) name: &'static str,
    /// The parser of the value.
    pub(in crate::ethereum) seed: S,
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Member<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de, S: DeserializeSeed<'de>> Visitor<'de> for Member<S> {
    type Value = S::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an object with {}", self.name)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<S::Value, A::Error> {
        let mut seed = Some(self.seed);
        let mut value = None;
        while let Some(is_it) = map.next_key_seed(Name(|name: &str| name == self.name))? {
            if !is_it {
                map.next_value::<IgnoredAny>()?;
                continue;
            }
            // Two members with this name could differ. Then the result would depend on which one is read.
            let seed = seed.take().ok_or_else(|| A::Error::duplicate_field(self.name))?;
            value = Some(map.next_value_seed(seed)?);
        }
        value.ok_or_else(|| A::Error::missing_field(self.name))
    }
}

/// Looks up the name of a field without copying it.
pub(super) struct Name<F>(pub(super) F);

impl<'de, T, F: FnOnce(&str) -> T> DeserializeSeed<'de> for Name<F> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<T, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<T, F: FnOnce(&str) -> T> Visitor<'_> for Name<F> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a field")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<T, E> {
        Ok(self.0(name))
    }
}
