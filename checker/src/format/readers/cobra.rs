//! Converts Cobra's binary logs, one per client, to a single history in PolySI's text format.
//!
//! Each record is a letter followed by 8-byte big-endian integers. `S` (start) and `C` (commit) carry the transaction
//! id. `W` carries the write id, key and value. `R` carries the transaction id and write id that were read, then the
//! key and value. Write ids are unique, so they serve as values. Some logs add a timestamp to `S` and `C`. It is
//! ignored, because clocks on different clients do not establish an order.

use std::fmt::Write as _;

use crate::hash::HashSet;

/// The sentinel transaction and write ids that denote the initial value.
const INITIAL: [u64; 2] = [0xbebe_ebee, 0xdead_beef];

/// An error reading a Cobra log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
#[non_exhaustive]
pub struct CobraError {
    /// The index of the log.
    pub log: usize,
    /// The cause of the error and its position in the log.
    pub cause: String,
}

/// A read or a write in a log.
struct CobraStep {
    letter: char,
    key: u64,
    value: u64,
    transaction: u64,
}

/// Returns true if the first 18 bytes look like a Cobra log: binary data that starts with a transaction.
pub fn is_cobra_log(bytes: &[u8]) -> bool {
    let is_record = |at: usize| matches!(bytes[at], b'R' | b'W' | b'C');
    bytes.len() >= 18 && bytes[0] == b'S' && bytes[1..8].contains(&0) && (is_record(9) || is_record(17))
}

/// Merges Cobra's per-client logs into one history in the [`SESSION_TEXT`](crate::format::Format::SESSION_TEXT) format.
///
/// # Errors
/// Returns an error for the first log that is truncated or is not a Cobra log.
pub fn cobra_to_text(logs: &[Vec<u8>]) -> Result<String, CobraError> {
    let mut clients = Vec::new();
    for (log, bytes) in logs.iter().enumerate() {
        // The error from parsing without timestamps is more informative.
        let steps = read_log(bytes, false).or_else(|cause| read_log(bytes, true).map_err(|_| cause));
        clients.push(steps.map_err(|cause| CobraError { log, cause })?);
    }
    // Stored certificates identify a key by its top 63 bits, so use those whenever they are unique.
    let keys: HashSet<u64> = clients.iter().flatten().map(|step| step.key).collect();
    let shift = u8::from(keys.iter().all(|key| !keys.contains(&(key ^ 1))));
    let mut text = String::new();
    for (client, steps) in clients.iter().enumerate() {
        for CobraStep { letter, key, value, transaction } in steps {
            let _ = writeln!(text, "{letter}({},{value},{client},{transaction})", key >> shift);
        }
    }
    Ok(text)
}

fn read_log(bytes: &[u8], has_times: bool) -> Result<Vec<CobraStep>, String> {
    let (mut rest, mut transaction, mut steps) = (bytes, 0, Vec::new());
    while let Some((letter, after)) = rest.split_first() {
        let count = match letter {
            b'S' | b'C' => 1 + usize::from(has_times),
            b'W' => 3,
            b'R' => 4,
            _ => return Err(format!("unknown record {letter} at byte {}", bytes.len() - rest.len())),
        };
        let (record, after) = after.split_at_checked(count * 8).ok_or("the last record is truncated")?;
        let number =
            |index: usize| u64::from_be_bytes(record[index * 8..][..8].try_into().expect("eight bytes"));
        match letter {
            b'S' => transaction += 1,
            b'W' => steps.push(CobraStep { letter: 'w', key: number(1), value: number(0), transaction }),
            b'R' => {
                let value = if INITIAL.contains(&number(1)) { 0 } else { number(1) };
                steps.push(CobraStep { letter: 'r', key: number(2), value, transaction });
            }
            _ => {}
        }
        rest = after;
    }
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(letter: u8, numbers: &[u64]) -> Vec<u8> {
        [letter].into_iter().chain(numbers.iter().flat_map(|number| number.to_be_bytes())).collect()
    }

    #[test]
    fn logs_become_transactions() {
        let log = [
            record(b'S', &[7]),
            record(b'R', &[INITIAL[0], INITIAL[0], 4, 0]),
            record(b'W', &[11, 4, 9]),
            record(b'C', &[7]),
            record(b'S', &[8]),
            record(b'R', &[7, 11, 4, 9]),
            record(b'C', &[8]),
        ]
        .concat();
        assert_eq!(
            cobra_to_text(std::slice::from_ref(&log)).expect("a log"),
            "r(2,0,0,1)\nw(2,11,0,1)\nr(2,11,0,2)\n"
        );
        for end in (0..log.len()).filter(|end| ![0, 9, 42, 67, 76, 85, 118].contains(end)) {
            assert!(read_log(&log[..end], false).is_err(), "{end}");
        }
    }

    #[test]
    fn times_are_left_out() {
        let log = [record(b'S', &[7, 1_000]), record(b'W', &[11, 4, 9]), record(b'C', &[7, 2_000])].concat();
        assert!(read_log(&log, false).is_err());
        assert_eq!(cobra_to_text(&[log]).expect("a log"), "w(2,11,0,1)\n");
    }

    #[test]
    fn keys_that_differ_in_their_last_bit_stay_apart() {
        let log = |key| [record(b'S', &[7]), record(b'W', &[11, key, 9]), record(b'C', &[7])].concat();
        let text = cobra_to_text(&[log(u64::MAX), log(u64::MAX - 1)]).expect("two logs");
        assert_eq!(text, "w(18446744073709551615,11,0,1)\nw(18446744073709551614,11,1,1)\n");
    }
}
