//! A set of crash point kinds. Its size is fixed because every seed's result line contains two such sets.

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;
use squall_model::machine::CrashPoint;

const BITS: u16 = 1_024;

/// A bitset of hashed crash point kinds, in which colliding kinds count as one. Serialized as a list of bit indices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<u16>", into = "Vec<u16>")]
pub struct CrashPointKinds([u64; BITS as usize / 64]);

impl CrashPointKinds {
    /// Returns the set of kinds among the given crash points.
    pub fn of<'a>(calls: impl Iterator<Item = &'a CrashPoint>) -> Self {
        let bit = |call: &CrashPoint| {
            let [low, high, ..] = SipHasher13::new().hash(call.kind().as_bytes()).to_le_bytes();
            u16::from_le_bytes([low, high])
        };
        calls.map(bit).collect::<Vec<_>>().into()
    }

    /// Merges `other` into this set.
    pub fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(own, other)| *own |= other);
    }

    /// Returns the number of crash point kinds in the set.
    pub fn count(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count() == 0
    }
}

impl From<Vec<u16>> for CrashPointKinds {
    fn from(bits: Vec<u16>) -> Self {
        let mut kinds = Self::default();
        bits.into_iter().for_each(|bit| kinds.0[usize::from(bit % BITS / 64)] |= 1 << (bit % 64));
        kinds
    }
}

impl From<CrashPointKinds> for Vec<u16> {
    fn from(kinds: CrashPointKinds) -> Self {
        (0..BITS).filter(|bit| kinds.0[usize::from(bit / 64)] >> (bit % 64) & 1 == 1).collect()
    }
}
