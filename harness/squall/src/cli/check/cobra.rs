//! Reads the binary logs of Cobra: a folder with a file for each client, which become the text format of PolySI.
//!
//! Every record begins with a letter, and numbers have eight bytes, the largest first: `S` and `C` with the transaction that begins
//! or commits, `W` with the number of the write, the key and the value, `R` with the transaction and the write that were read, the key
//! and the value. Writes have unique numbers, so these serve as values. Behind `S` and `C`, some logs have the time. It is left out,
//! because the clocks of several clients prove no order.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;

/// The numbers that stand for the initial value in place of a transaction or a write.
const INITIAL: [u64; 2] = [0xbebe_ebee, 0xdead_beef];

/// Returns the logs in a folder, in the order of their names.
fn logs(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
    let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    let mut logs: Vec<PathBuf> = files.map(|entry| entry.path()).filter(is_log).collect();
    logs.sort();
    logs
}

/// Returns true if a folder has the logs of Cobra: each begins with a transaction, and is not text.
pub(super) fn is_history(folder: &Path) -> bool {
    let begins = |path: &PathBuf| {
        let mut head = [0; 18];
        let read = fs::File::open(path).and_then(|mut file| std::io::Read::read_exact(&mut file, &mut head));
        let is_record = |at: usize| matches!(head[at], b'R' | b'W' | b'C');
        read.is_ok() && head[0] == b'S' && head[1..8].contains(&0) && (is_record(9) || is_record(17))
    };
    let logs = logs(folder);
    !logs.is_empty() && logs.iter().all(begins)
}

/// Returns the transactions of all logs as text.
pub(super) fn read(folder: &Path) -> anyhow::Result<String> {
    let mut text = String::new();
    for (client, path) in logs(folder).iter().enumerate() {
        let bytes = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        let before = text.len();
        let plain = read_log(&bytes, client, false, &mut text);
        let read = plain.or_else(|error| {
            text.truncate(before);
            // The error of a log without times says more.
            read_log(&bytes, client, true, &mut text).map_err(|_| error)
        });
        read.with_context(|| format!("{} is no log of Cobra, or it is incomplete", path.display()))?;
    }
    Ok(text)
}

fn read_log(bytes: &[u8], client: usize, has_times: bool, text: &mut String) -> anyhow::Result<()> {
    let (mut rest, mut transaction) = (bytes, 0);
    while let Some((letter, after)) = rest.split_first() {
        let count = match letter {
            b'S' | b'C' => 1 + usize::from(has_times),
            b'W' => 3,
            b'R' => 4,
            _ => anyhow::bail!("unknown record {letter} at byte {}", bytes.len() - rest.len()),
        };
        let (record, after) = after.split_at_checked(count * 8).context("the last record is cut off")?;
        let number = |index: usize| {
            let bytes = record[index * 8..][..8].try_into().expect("eight bytes");
            u64::from_be_bytes(bytes)
        };
        // The text has numbers of 63 bits. Keys are hashes, and their last bit is the least useful one.
        let key = |index: usize| number(index) >> 1;
        match letter {
            b'S' => transaction += 1,
            b'W' => writeln!(text, "w({},{},{client},{transaction})", key(1), number(0))?,
            b'R' => {
                let value = if INITIAL.contains(&number(1)) { 0 } else { number(1) };
                writeln!(text, "r({},{value},{client},{transaction})", key(2))?;
            }
            _ => {}
        }
        rest = after;
    }
    Ok(())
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
        let mut text = String::new();
        read_log(&log, 3, false, &mut text).expect("a log");
        assert_eq!(text, "r(2,0,3,1)\nw(2,11,3,1)\nr(2,11,3,2)\n");
        for end in (0..log.len()).filter(|end| ![0, 9, 42, 67, 76, 85, 118].contains(end)) {
            assert!(read_log(&log[..end], 0, false, &mut String::new()).is_err(), "{end}");
        }
    }

    #[test]
    fn times_are_left_out() {
        let log = [record(b'S', &[7, 1_000]), record(b'W', &[11, 4, 9]), record(b'C', &[7, 2_000])].concat();
        let mut text = String::new();
        assert!(read_log(&log, 0, false, &mut String::new()).is_err());
        read_log(&log, 0, true, &mut text).expect("a log");
        assert_eq!(text, "w(2,11,0,1)\n");
    }
}
