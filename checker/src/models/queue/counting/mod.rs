//! Refutes a history whose values repeat by counting copies, without knowing which removal took which copy.
//!
//! ```text
//! enqueue 1, enqueue 1, enqueue 2, dequeue -> 1, dequeue -> 2     two copies of 1 were ahead of 2, but only one left
//! ```
//!
//! A history can pass all counts and still be illegal.

mod refutation;
mod stack;

use crate::ending::Ending;
use crate::hash::HashMap;
use crate::models::packed::{Method, PackedHistory, PackedOperation, Takes};
use crate::sort::order_by_key;
pub(super) use refutation::CountRefutation;

/// The maximum number of blocked operations that are watched at once, which keeps the time linear.
const WATCHED_MAX: usize = 256;

/// For each element, the insertions that did not fail, in invocation order.
type Insertions = HashMap<u32, Vec<u32>>;

/// Returns a refutation, if some count is impossible. It has not been verified.
pub(super) fn refute(history: &PackedHistory) -> Option<CountRefutation> {
    let mut insertions = Insertions::default();
    for (index, operation) in history.effective() {
        match operation.method {
            Method::Other => return None,
            Method::Insert => insertions.entry(operation.element).or_default().push(index),
            _ => {}
        }
    }
    let mut by_return = order_by_key(history.operations.iter().map(|operation| operation.returned));
    by_return.retain(|index| history.get(*index).ending == Ending::Ok);
    let sources = match earliest_sources(history, &by_return, &insertions) {
        Ok(sources) => sources,
        Err(observer) => return Some(CountRefutation::Overdrawn { observer }),
    };
    let by_order = match history.takes {
        Takes::Oldest => overtaken(history, &by_return, &sources),
        Takes::Newest => stack::buried(history, &sources, &insertions),
        _ => None,
    };
    by_order.or_else(|| blocked(history, &by_return))
}

/// Pairs each removal or peek of an element, in the order of their returns, with the first insertion that leaves it a
/// copy. Returns the operation instead if there is no such insertion in time.
fn earliest_sources(
    history: &PackedHistory,
    by_return: &[u32],
    insertions: &Insertions,
) -> Result<Vec<(u32, u32)>, u32> {
    let (mut sources, mut removals) = (Vec::new(), HashMap::<u32, Vec<u64>>::default());
    for &index in by_return {
        let &PackedOperation { invoked, returned, element, method, .. } = history.get(index);
        let taken = match method {
            Method::Remove => {
                let returns = removals.entry(element).or_default();
                returns.push(returned);
                returns.len() - 1
            }
            Method::Peek => removals.get(&element).map_or(0, |it| it.partition_point(|end| *end < invoked)),
            _ => continue,
        };
        let source = insertions.get(&element).and_then(|insertions| insertions.get(taken));
        sources.push((index, *source.filter(|it| history.get(**it).invoked <= returned).ok_or(index)?));
    }
    Ok(sources)
}

/// The copies of each element that were definitely inserted, less those that may have been removed.
struct Surplus {
    copies: Vec<i64>,
    /// A Fenwick tree over the positive entries of `copies`.
    sums: Vec<i64>,
    discards: i64,
}

impl Surplus {
    fn new(history: &PackedHistory) -> Self {
        Self { copies: vec![0; history.elements], sums: vec![0; history.elements + 1], discards: 0 }
    }

    fn add(&mut self, element: u32, change: i64) {
        let before = self.copies[element as usize];
        self.copies[element as usize] += change;
        let (gain, mut node) = ((before + change).max(0) - before.max(0), element as usize + 1);
        while gain != 0 && node < self.sums.len() {
            self.sums[node] += gain;
            node += node.isolate_lowest_one();
        }
    }

    /// Counts an operation if it is a removal.
    fn begin(&mut self, operation: &PackedOperation) {
        match operation.method {
            Method::Remove => self.add(operation.element, -1),
            Method::Discard => self.discards += 1,
            _ => {}
        }
    }

    /// Returns true if a copy of an element below `bound` is definitely left.
    fn has_below(&self, bound: u32) -> bool {
        let (mut sum, mut node) = (0, self.copies.len().min(bound as usize));
        while node > 0 {
            sum += self.sums[node];
            node &= node - 1;
        }
        sum > self.discards
    }
}

/// Iterates over the completed insertions in the order of their returns.
fn completed_insertions<'h>(
    history: &'h PackedHistory,
    by_return: &'h [u32],
) -> std::iter::Peekable<impl Iterator<Item = &'h PackedOperation>> {
    by_return.iter().map(|index| history.get(*index)).filter(|it| it.method == Method::Insert).peekable()
}

/// Finds an element of a queue that was returned while an older one was left.
fn overtaken(history: &PackedHistory, by_return: &[u32], sources: &[(u32, u32)]) -> Option<CountRefutation> {
    let (mut surplus, mut newest) = (Surplus::new(history), 0);
    let (mut inserted, mut begun) =
        (completed_insertions(history, by_return), history.effective().peekable());
    for &(observer, source) in sources {
        // An older source has fewer elements ahead of it, and they have had more time to leave.
        if source < newest {
            continue;
        }
        newest = source;
        while let Some(insert) = inserted.next_if(|it| it.returned < history.get(source).invoked) {
            surplus.add(insert.element, 1);
        }
        while let Some((_, operation)) = begun.next_if(|(_, it)| it.invoked <= history.get(observer).returned)
        {
            surplus.begin(operation);
        }
        if surplus.has_below(u32::MAX) {
            return Some(CountRefutation::Overtaken { observer, source });
        }
    }
    None
}

/// Finds an operation that found nothing, or an element of a priority queue, while an element was always in its way.
fn blocked(history: &PackedHistory, by_return: &[u32]) -> Option<CountRefutation> {
    let has_priorities = matches!(history.takes, Takes::Smallest | Takes::Largest);
    let (mut surplus, mut inserted) = (Surplus::new(history), completed_insertions(history, by_return));
    let mut watched: Vec<u32> = Vec::new();
    for (index, operation) in history.effective() {
        if let Some(&observer) = watched.iter().find(|it| history.get(**it).returned < operation.invoked) {
            return Some(CountRefutation::Blocked { observer });
        }
        while let Some(insert) = inserted.next_if(|insert| insert.returned < operation.invoked) {
            surplus.add(insert.element, 1);
        }
        surplus.begin(operation);
        let can_be_blocked = match operation.method {
            Method::Remove | Method::Peek => has_priorities && operation.ending == Ending::Ok,
            method => method == Method::Miss,
        };
        watched.extend((can_be_blocked && watched.len() < WATCHED_MAX).then_some(index));
        watched.retain(|index| surplus.has_below(history.get(*index).element));
    }
    watched.first().map(|observer| CountRefutation::Blocked { observer: *observer })
}
