//! The search frontier: global states awaiting expansion, stored back to back in one byte buffer.
//!
//! State ids are small, because a small system has few distinct local states. Each id is a varint of one to five bytes,
//! so a global state takes about 20 bytes.

/// The sentinel parent id of the initial state.
pub(crate) const NO_PARENT: u32 = u32::MAX;

/// A queue of global states, each with its parent's id and the action that produced it.
#[derive(Debug, Default)]
pub(crate) struct Frontier {
    bytes: Vec<u8>,
    len: usize,
}

/// A read cursor into a [`Frontier`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Position(usize);

fn write(bytes: &mut Vec<u8>, mut number: u32) {
    while number >= 0x80 {
        bytes.push((number & 0x7f) as u8 | 0x80);
        number >>= 7;
    }
    bytes.push((number & 0x7f) as u8);
}

impl Frontier {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn push(&mut self, parent: u32, action: u32, world: &[u32]) {
        if self.bytes.capacity() - self.bytes.len() < 5 * (world.len() + 3) {
            // Doubling the capacity would use twice the memory that a large level needs.
            self.bytes.reserve_exact((self.bytes.len() / 4).max(1 << 12) + 5 * (world.len() + 3));
        }
        write(&mut self.bytes, u32::try_from(world.len()).expect("a global state has few components"));
        write(&mut self.bytes, parent.wrapping_add(1));
        // The top bits of an action are flags. Rotate them into the low bits to keep the varint short.
        write(&mut self.bytes, action.rotate_left(2));
        for number in world {
            write(&mut self.bytes, *number);
        }
        self.len += 1;
    }

    fn read(&self, position: &mut Position) -> u32 {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = self.bytes[position.0];
            position.0 += 1;
            number |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return number;
            }
            shift += 7;
        }
    }

    /// Reads the next global state into `world` and returns its parent and action, or `None` at the end of the queue.
    pub(crate) fn next(&self, position: &mut Position, world: &mut Vec<u32>) -> Option<(u32, u32)> {
        if position.0 == self.bytes.len() {
            return None;
        }
        let len = self.read(position);
        let parent = self.read(position).wrapping_sub(1);
        let action = self.read(position).rotate_right(2);
        world.clear();
        world.extend((0..len).map(|_| self.read(position)));
        Some((parent, action))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worlds_are_read_as_they_were_written() {
        let worlds: [(u32, u32, &[u32]); 4] = [
            (NO_PARENT, 0, &[1, 2, 3]),
            (0, u32::MAX, &[]),
            (128, 1 << 31 | 7, &[127, 128, 16_383, 16_384, u32::MAX]),
            (u32::MAX - 1, 1 << 30, &[0]),
        ];
        let mut frontier = Frontier::default();
        worlds.iter().for_each(|(parent, action, world)| frontier.push(*parent, *action, world));
        let (mut position, mut world) = (Position::default(), Vec::new());
        for (parent, action, expected) in worlds {
            assert_eq!(frontier.next(&mut position, &mut world), Some((parent, action)));
            assert_eq!(world, expected);
        }
        assert_eq!(frontier.next(&mut position, &mut world), None);
    }
}
