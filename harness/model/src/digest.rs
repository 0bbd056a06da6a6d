//! A stable 64-bit digest: FNV-1a over 64-bit words, followed by the SplitMix64 finalizer.
//!
//! Events identify states and values by digest, so digests must be identical across platforms, builds and processes.
//! The standard hashers do not guarantee that. The digest is not cryptographic. The digest of a set is the wrapping sum
//! of its members' digests, which is order-independent and cheap to update.

/// A digest under construction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest(u64);

/// The offset basis of 64-bit FNV.
const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
/// The prime of 64-bit FNV.
const PRIME: u64 = 0x0000_0100_0000_01b3;

/// The finalizer of SplitMix64 (Steele, Lea, Flood 2014): a bijection in which every input bit affects every output
/// bit.
#[inline]
pub fn mix(word: u64) -> u64 {
    let word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

impl Digest {
    /// Creates an empty digest tagged with `kind`, so that different kinds of values with equal contents hash
    /// differently.
    pub fn new(kind: u64) -> Self {
        Self(BASIS).word(kind)
    }

    /// Adds one 64-bit word to the digest.
    #[must_use]
    pub fn word(self, word: u64) -> Self {
        Self((self.0 ^ mix(word)).wrapping_mul(PRIME))
    }

    /// Adds a signed 64-bit number to the digest.
    #[must_use]
    pub fn number(self, number: i64) -> Self {
        self.word(number.cast_unsigned())
    }

    /// Adds a length-prefixed byte string, so that the boundaries between adjacent strings affect the digest.
    #[must_use]
    pub fn bytes(self, bytes: &[u8]) -> Self {
        let start = self.word(bytes.len() as u64);
        bytes.chunks(8).fold(start, |digest, chunk| {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            digest.word(u64::from_le_bytes(word))
        })
    }

    /// Returns the digest of everything added so far.
    pub fn finish(self) -> u64 {
        mix(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Golden values: changing the hash function would change every stored digest.
    #[test]
    fn digest_is_stable() {
        assert_eq!(mix(0), 0);
        assert_eq!(Digest::new(1).finish(), Digest::new(1).finish());
        assert_eq!(Digest::new(1).bytes(b"key").number(-7).finish(), 9_622_135_128_119_531_934);
    }

    #[test]
    fn neighbouring_byte_strings_are_separated() {
        let first = Digest::new(0).bytes(b"ab").bytes(b"c").finish();
        let second = Digest::new(0).bytes(b"a").bytes(b"bc").finish();
        assert_ne!(first, second);
    }
}
