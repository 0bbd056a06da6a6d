//! Growable columns of integers that use no memory while they hold only zeros.

/// A column of `u64` values that default to zero. The upper 32 bits use no memory as long as they are all zero.
#[derive(Clone, Debug, Default)]
pub(crate) struct Numbers {
    lower: Halves,
    upper: Halves,
}

/// The lower or upper 32 bits of a numeric column. Grows in fixed-size blocks to avoid copying and excess capacity.
#[derive(Clone, Debug, Default)]
pub(crate) struct Halves(Vec<Box<[u32; BLOCK]>>);

/// The number of `u32` entries per block.
pub(crate) const BLOCK: usize = 1 << 10;

impl Halves {
    #[inline]
    pub(crate) fn get(&self, index: usize) -> u32 {
        self.0.get(index / BLOCK).map_or(0, |block| block[index % BLOCK])
    }

    #[inline]
    pub(crate) fn set(&mut self, index: usize, half: u32) {
        match self.0.get_mut(index / BLOCK) {
            Some(block) => block[index % BLOCK] = half,
            None if half == 0 => {}
            None => self.grow_and_set(index, half),
        }
    }

    #[cold]
    fn grow_and_set(&mut self, index: usize, half: u32) {
        self.0.resize_with(index / BLOCK + 1, || Box::new([0; BLOCK]));
        self.0[index / BLOCK][index % BLOCK] = half;
    }
}

impl Numbers {
    /// Moves the number at `order[index]` to each `index`.
    pub(crate) fn reorder(&mut self, order: &[usize]) {
        for halves in [&mut self.lower, &mut self.upper].into_iter().filter(|halves| !halves.0.is_empty()) {
            let old = std::mem::take(halves);
            order.iter().enumerate().for_each(|(index, from)| halves.set(index, old.get(*from)));
        }
    }

    #[inline]
    pub(crate) fn get(&self, index: usize) -> u64 {
        u64::from(self.upper.get(index)) << 32 | u64::from(self.lower.get(index))
    }

    #[inline]
    pub(crate) fn get_index(&self, index: usize) -> usize {
        usize::try_from(self.get(index)).expect("it was an index")
    }

    #[inline]
    #[expect(clippy::cast_possible_truncation, reason = "these are the two halves")]
    pub(crate) fn set(&mut self, index: usize, number: u64) {
        self.lower.set(index, number as u32);
        self.upper.set(index, (number >> 32) as u32);
    }
}
