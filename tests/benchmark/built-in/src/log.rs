//! The log file: the node's incarnation number, followed by its records.
//!
//! Recovery treats the first unreadable frame as a torn tail, so the log does not survive corruption of synced data.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::iter;

use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_model::node::Write;

use crate::frame;

const PATH: &str = "log";
const TEMPORARY_PATH: &str = "log.new";

pub struct Log {
    file: File,
    pub incarnation: u64,
}

impl Log {
    /// Starts the next incarnation and returns the recovered records, or `initial` on the first boot.
    pub fn open<R: Serialize + DeserializeOwned>(initial: Vec<R>) -> io::Result<(Self, Vec<R>)> {
        let (incarnation, records) = match fs::read(PATH) {
            Ok(bytes) => {
                let mut rest = bytes.as_slice();
                let previous: u64 = frame::take(&mut rest).ok_or(ErrorKind::InvalidData)?;
                (previous + 1, iter::from_fn(|| frame::take(&mut rest)).collect())
            }
            Err(error) if error.kind() == ErrorKind::NotFound => (1, initial),
            Err(error) => return Err(error),
        };
        // After a failed fsync, records can be readable without being on disk. Only a rewrite makes them durable.
        let file = replace(incarnation, &records)?;
        Ok((Self { file, incarnation }, records))
    }

    /// Makes a batch of writes durable. Appended records share one fsync.
    pub fn commit<R: Serialize>(&mut self, writes: Vec<Write<R>>) -> io::Result<()> {
        let mut appended = Vec::new();
        for write in writes {
            match write {
                Write::Append(record) => frame::put(&record, &mut appended),
                Write::Replace(records) => {
                    appended.clear();
                    self.file = replace(self.incarnation, &records)?;
                }
            }
        }
        if !appended.is_empty() {
            self.file.write_all(&appended)?;
            self.file.sync_data()?;
        }
        Ok(())
    }
}

/// Replaces the log atomically and durably, and returns the new file.
fn replace(incarnation: u64, records: &[impl Serialize]) -> io::Result<File> {
    let mut bytes = Vec::new();
    frame::put(&incarnation, &mut bytes);
    for record in records {
        frame::put(record, &mut bytes);
    }
    let mut file = File::create(TEMPORARY_PATH)?;
    file.write_all(&bytes)?;
    file.sync_all()?;
    fs::rename(TEMPORARY_PATH, PATH)?;
    File::open(".")?.sync_all()?;
    Ok(file)
}
