//! Detects anomalies in a list read: illegal elements, or an order that contradicts the key's longest read.

use super::read_anomalies::{ObservedRead, ReadAnomalies};
use super::write_index::{ValueWriter, WriteIndex};
use crate::hash::{HashMap, HashSet};

/// The illegal elements already reported, as `(key, element, is_duplicate)`.
pub(super) type RecordedElements = HashSet<(u32, u32, bool)>;

/// Records every illegal element in a list read, or else that the read is not a prefix of the key's longest read. Each
/// element is recorded at most once as illegal and once as duplicated, for the first read that proves it.
pub(super) fn record_anomalies(
    writes: &WriteIndex,
    recorded: &mut RecordedElements,
    anomalies: &mut ReadAnomalies<'_>,
    read: ObservedRead<'_>,
    longest: ObservedRead<'_>,
) {
    let (key, observed) = (read.key, read.observed);
    let is_prefix = longest.observed.starts_with(observed);
    // The longest list reveals the most elements after an illegal one.
    let whole = if is_prefix { longest } else { read };
    let mut occurrences: HashMap<u32, u32> = HashMap::default();
    let mut explained = false;
    // The position of the next committed element after the current one.
    let mut committed = 0;
    for (position, element) in observed.iter().enumerate() {
        let count = occurrences.entry(*element).or_default();
        *count += 1;
        let writer = writes.writer(key, *element);
        let duplicated = writer != ValueWriter::Missing && *count > writes.occurrences_max(key, *element);
        if !duplicated && !matches!(writer, ValueWriter::Aborted(_) | ValueWriter::Missing) {
            continue;
        }
        // An aborted append does not explain why two lists disagree on the order of the others.
        explained |= duplicated || writer == ValueWriter::Missing;
        if !recorded.insert((key, *element, duplicated)) {
            continue;
        }
        match writer {
            ValueWriter::Missing => anomalies.phantom(read, *element),
            ValueWriter::Aborted(step) if !duplicated => {
                let aborted = writes.transaction(step);
                let writer = |at: usize| writes.writer(key, whole.observed[at]);
                if committed <= position {
                    let mut later = position + 1..whole.observed.len();
                    committed =
                        later.find(|at| matches!(writer(*at), ValueWriter::Step(_))).unwrap_or(usize::MAX);
                }
                match whole.observed.get(committed).map(|later| (*later, writer(committed))) {
                    Some((later, ValueWriter::Step(step))) => {
                        anomalies.dirty_update(whole, (*element, aborted), (later, writes.transaction(step)));
                    }
                    _ => anomalies.aborted_read(read, *element, aborted),
                }
            }
            ValueWriter::Step(step) | ValueWriter::Aborted(step) => {
                anomalies.duplicate(read, *element, Some(writes.transaction(step)));
            }
            ValueWriter::Several => anomalies.duplicate(read, *element, None),
        }
    }
    if !explained && !is_prefix {
        anomalies.incompatible(read, longest);
    }
}
