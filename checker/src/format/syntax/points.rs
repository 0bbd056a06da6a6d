//! Finds out whether the points in a table's numbers are decimal points or separate thousands, as in many locales.
//!
//! `2.200` may mean either. That is harmless if all numbers of its kind look like it, because they then differ only in
//! scale. Next to `50`, it is ambiguous, unless another of its kind, such as `0.25`, shows what a point means.

use crate::hash::HashMap;

/// The evidence that one number gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    /// Its point can only be a decimal point, as in `0.125` or `2.5`.
    Decimal,
    /// Its point may be either, as in `2.200`.
    Doubtful,
    /// It has no point, and would have none in any locale, as in `50` or `2,5`.
    Small,
    /// It has thousands but no separator, as in `2200`.
    Ungrouped,
}

/// Returns the shape and the unit of a number such as `2.200 ms`. Zero has no shape, because it fits any scale.
fn shape_and_unit(cell: &str) -> Option<(Shape, &str)> {
    let number = cell.trim_end_matches(char::is_alphabetic);
    let unit = &cell[number.len()..];
    let number = number.trim_end().trim_start_matches('-');
    let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, ""));
    if whole.is_empty() || number == "0" || !whole.bytes().chain(fraction.bytes()).all(|b| b.is_ascii_digit())
    {
        return None;
    }
    let shape = match (number.contains('.'), whole.len() <= 3) {
        (true, true) if fraction.len() == 3 && !whole.starts_with('0') => Shape::Doubtful,
        (true, _) => Shape::Decimal,
        (false, true) => Shape::Small,
        (false, false) => Shape::Ungrouped,
    };
    Some((shape, unit))
}

/// Returns false if no number in `text` can be doubtful. This is much cheaper than splitting the text into cells.
pub(crate) fn may_be_doubtful(text: &str) -> bool {
    text.match_indices('.').any(|(at, _)| {
        let before = text[..at].trim_end_matches(|c: char| c.is_ascii_digit());
        let after = text[at + 1..].trim_start_matches(|c: char| c.is_ascii_digit());
        (1..=3).contains(&(at - before.len()))
            && text.len() - at - after.len() == 4
            && !before.ends_with(['.', ':'])
            && !after.starts_with('.')
    })
}

/// Returns true if a number begins with digits in groups of three, as in `2,200`, `2 200` or `1.002.200`.
pub(crate) fn has_thousands(text: &str) -> bool {
    let mut groups = text.split(|c: char| c.is_whitespace() || ",.'".contains(c));
    let mut next_has = |digits: std::ops::RangeInclusive<usize>| {
        groups
            .next()
            .is_some_and(|group| digits.contains(&group.len()) && group.bytes().all(|b| b.is_ascii_digit()))
    };
    next_has(1..=3) && next_has(3..=3)
}

/// The numbers that are compared with each other, such as all times.
#[derive(Default)]
struct Numbers {
    /// The offset and the text of the first doubtful number.
    doubtful: Option<(usize, String)>,
    has_small: bool,
    has_ungrouped: bool,
}

/// The evidence of the cells seen so far. Numbers are compared if they have the same kind `K` and the same unit.
pub(crate) struct Points<K> {
    numbers: HashMap<(K, String), Numbers>,
    /// The kinds in which a number has shown that points are decimal points. A key such as `1.5` says nothing about times.
    decimal: Vec<K>,
}

impl<K: Copy + Eq + std::hash::Hash> Points<K> {
    pub(crate) fn new() -> Self {
        Self { numbers: HashMap::default(), decimal: Vec::new() }
    }

    /// Returns true if a number of this kind has had a point that can only be a decimal point.
    pub(crate) fn are_decimal(&self, kind: K) -> bool {
        self.decimal.contains(&kind)
    }

    /// Adds a trimmed cell of the row at `offset`.
    pub(crate) fn add(&mut self, kind: K, cell: &str, offset: usize) {
        if self.are_decimal(kind) {
            return;
        }
        let Some((shape, unit)) = shape_and_unit(cell) else { return };
        let numbers = self.numbers.entry((kind, unit.to_owned())).or_default();
        match shape {
            Shape::Decimal => {
                self.decimal.push(kind);
                self.numbers.retain(|(own, _), _| *own != kind);
            }
            Shape::Doubtful => _ = numbers.doubtful.get_or_insert_with(|| (offset, cell.to_owned())),
            Shape::Small => numbers.has_small = true,
            Shape::Ungrouped => numbers.has_ungrouped = true,
        }
    }

    /// Returns the offset of the first ambiguous number, and a message about it.
    pub(crate) fn ambiguity(self) -> Option<(usize, String)> {
        let mixed = self.numbers.into_values().filter(|numbers| numbers.has_small && !numbers.has_ungrouped);
        let (offset, cell) = mixed.filter_map(|numbers| numbers.doubtful).min()?;
        let (before, after) = cell.split_at(cell.find('.')? + 4);
        let message = format!(
            "the point in {cell} may separate thousands or decimals; save the table without thousands separators, \
             as in {}, or show that it is a decimal point by writing {before}0{after}",
            cell.replace('.', "")
        );
        Some((offset, message))
    }
}
