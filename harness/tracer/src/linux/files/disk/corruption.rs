//! Permanent corruption of data that was already fsynced. Bit flips and lost writes return a human-readable
//! description, or `None` if there was nothing to corrupt.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use squall_durability::PAGE_BYTES;

use crate::linux::files::disk_files::data_pages;
use crate::linux::files::image::Image;
use crate::linux::machine::layout::DATA_DIRECTORY;
use crate::linux::random::Random;

use super::Disk;

impl Disk {
    /// Flips a random bit in a nonzero page, avoiding its trailing zeros. Prefers files in the data directory.
    pub(crate) fn flip_bit(&mut self, random: &mut Random) -> io::Result<Option<String>> {
        self.close_files();
        let mut files: Vec<(u64, PathBuf)> =
            self.files.all()?.into_iter().filter(|(_, path)| !path.is_dir()).collect();
        let is_data = |(_, path): &(u64, PathBuf)| self.files.shown(path).starts_with(DATA_DIRECTORY);
        if files.iter().any(is_data) {
            files.retain(is_data);
        }
        while !files.is_empty() {
            let (number, path) = files.swap_remove(random.below(files.len() as u64) as usize);
            if !fs::symlink_metadata(&path)?.is_file() {
                continue;
            }
            let Ok(file) = File::options().read(true).write(true).open(&path) else { continue };
            let mut pages = data_pages(&file, &(0..u64::MAX));
            while !pages.is_empty() {
                let start = pages.swap_remove(random.below(pages.len() as u64) as usize) * PAGE_BYTES;
                let mut page = [0; PAGE_BYTES as usize];
                let count = file.read_at(&mut page, start)?;
                let Some(last) = page[..count].iter().rposition(|byte| *byte != 0) else { continue };
                let at = random.below(last as u64 + 1);
                file.write_all_at(&[page[at as usize] ^ 1 << random.below(8)], start + at)?;
                self.settle(self.journal.rules())?;
                let name = self.files.name_of(number);
                return Ok(Some(format!("a bit flips in byte {} of {name}", start + at)));
            }
        }
        Ok(None)
    }

    /// Erases the last `count` writes to the most recently fsynced file, by truncating or zeroing them.
    pub(crate) fn erase_writes(&mut self, count: usize) -> io::Result<Option<String>> {
        self.close_files();
        let Some(path) = self.files.all()?.remove(&self.last_synced) else { return Ok(None) };
        let (file, mut lost_bytes) = (File::options().write(true).open(path)?, 0);
        let own = self.recent_writes.iter().rev().filter(|(file, _)| *file == self.last_synced);
        for (_, bytes) in own.take(count) {
            let length = file.metadata()?.len();
            let (start, end) = (bytes.start.min(length), bytes.end.min(length));
            if end == length {
                file.set_len(start)?;
            } else {
                file.write_all_at(&vec![0; (end - start) as usize], start)?;
            }
            lost_bytes += end - start;
        }
        self.recent_writes.clear();
        self.settle(self.journal.rules())?;
        let name = self.files.name_of(self.last_synced);
        Ok((lost_bytes > 0).then(|| format!("{name} loses the last {lost_bytes} bytes written to it")))
    }

    /// Erases the disk, so that the next boot starts with no data.
    pub(crate) fn wipe(&mut self) {
        self.close_files();
        self.files.image = Image::default();
    }
}
