//! Determines which file changes were lost in a power loss.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use squall_durability::PAGE_BYTES;

use crate::Loss;

use super::disk_files::{data_pages, read_page};
use super::image::{Image, Inode};
use super::writes::SECTOR_BYTES;

/// The maximum number of files listed in a loss report.
const FILES_MAX: usize = 20;
/// The maximum amount of lost text kept per file.
const TEXT_BYTES_MAX: usize = 1 << 16;
const ZEROS: [u8; PAGE_BYTES as usize] = [0; PAGE_BYTES as usize];

/// Compares a directory tree with its durable image and returns a loss for each file that differs. `root` is the
/// directory's durable inode, or `None` if it is cleared on every boot. `name_of` formats a file's name for messages.
pub(super) fn find(
    image: &Image,
    root: Option<u64>,
    directory: &Path,
    name_of: &dyn Fn(&Path) -> String,
) -> io::Result<Vec<Loss>> {
    let mut losses = Vec::new();
    // The directories still to compare, each with its inode if it is durable.
    let mut directories = vec![(root, directory.to_owned())];
    while let Some((parent, path)) = directories.pop() {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            let path = entry.path();
            let file = entry.metadata()?;
            let name = name_of(&path);
            let durable = parent.and_then(|parent| image.entry(parent, &entry.file_name()));
            let kept = durable.filter(|durable| *durable == file.ino());
            if file.is_dir() {
                directories.push((kept, path));
                if kept.is_none() && parent.is_some() {
                    losses.push(Loss::Directory { name });
                }
                continue;
            }
            let Some(Ok(opened)) = file.is_file().then(|| File::open(path)) else { continue };
            let inode = kept.and_then(|kept| image.find(kept));
            let LostBytes { range, zeros, text } = lost_bytes(&opened, inode)?;
            let length = inode.map_or(0, |inode| inode.length);
            let is_length_explained =
                length < file.len() && range.is_some_and(|(_, last)| last + 1 == file.len());
            if kept.is_some() && length != file.len() && !is_length_explained {
                losses.push(Loss::Length { name: name.clone(), lost: file.len(), kept: length });
            }
            losses.push(match (durable, kept, range) {
                (None, ..) if root.is_none() => Loss::InMemory { name, text },
                (None, ..) => Loss::File { name, bytes: file.len(), text },
                (Some(_), None, _) => Loss::Replacement { name, text },
                (.., Some((first, last))) => Loss::Bytes { name, first, last, text, zeros },
                (.., None) => continue,
            });
        }
    }
    Ok(losses)
}

/// Returns true if the lost bytes begin at a sector boundary within one of these writes.
pub(super) fn is_tear(loss: &Loss, writes: &VecDeque<(u64, Range<u64>)>) -> bool {
    let Loss::Bytes { first, .. } = loss else { return false };
    first.is_multiple_of(SECTOR_BYTES)
        && writes.iter().any(|(_, bytes)| bytes.start < *first && *first < bytes.end)
}

/// Selects the most relevant losses, preferring those that contain text and then those in the data directory.
pub(super) fn most_relevant(mut losses: Vec<Loss>) -> Vec<Loss> {
    let is_elsewhere = |loss: &Loss| loss.name().is_some_and(|name| Path::new(name).is_absolute());
    losses.sort_by_cached_key(|loss| {
        (loss.text().is_empty(), is_elsewhere(loss), loss.name().map(str::to_owned))
    });
    if losses.len() > FILES_MAX {
        let count = (losses.len() - FILES_MAX) as u64;
        losses.truncate(FILES_MAX);
        losses.push(Loss::MoreFiles { count });
    }
    losses
}

/// The bytes of a file that are not durable.
struct LostBytes {
    /// The offsets of the first and the last of them.
    range: Option<(u64, u64)>,
    /// The same for their last run that is within the durable length, and reads as zeros there.
    zeros: Option<(u64, u64)>,
    /// Their printable text.
    text: String,
}

fn lost_bytes(file: &File, durable: Option<&Inode>) -> io::Result<LostBytes> {
    let (mut range, mut zeros, mut bytes) = (None, None, Vec::new());
    for number in data_pages(file, &(0..u64::MAX)) {
        let (page, start) = (read_page(file, number)?, number * PAGE_BYTES);
        let old = durable.and_then(|durable| durable.pages.get(&number)).map_or(&[][..], AsRef::as_ref);
        let length = durable.map_or(0, |durable| durable.length);
        let is_lost = |at: &usize| start + *at as u64 >= length || page[*at] != *old.get(*at).unwrap_or(&0);
        // Most pages are durable, and many are zeros that a server has preallocated.
        let is_kept = page == old || old.is_empty() && start + PAGE_BYTES <= length && page == ZEROS;
        let first = (!is_kept).then(|| (0..page.len()).find(is_lost)).flatten();
        let Some((first, last)) = first.zip(first.and_then(|_| (0..page.len()).rfind(is_lost))) else {
            continue;
        };
        range = Some((range.map_or(start + first as u64, |(first, _)| first), start + last as u64));
        if start + (first as u64) < length && old.iter().take(last + 1).skip(first).all(|byte| *byte == 0) {
            let earlier = zeros.filter(|(_, end): &(u64, u64)| end + 1 == start + first as u64);
            let begin = earlier.map_or(start + first as u64, |(begin, _)| begin);
            zeros = Some((begin, (start + last as u64).min(length - 1)));
        }
        for byte in page[first..=last].iter().copied().map(printable) {
            let is_repeated_gap = !byte.is_ascii_graphic() && bytes.last() == Some(&byte);
            if bytes.len() < TEXT_BYTES_MAX && !is_repeated_gap {
                bytes.push(byte);
            }
        }
    }
    if !bytes.iter().any(u8::is_ascii_graphic) {
        bytes.clear();
    }
    Ok(LostBytes { range, zeros, text: String::from_utf8_lossy(bytes.trim_ascii()).into() })
}

/// Maps a lost byte to its representation in the text of a [`Loss`].
fn printable(byte: u8) -> u8 {
    match byte {
        _ if byte.is_ascii_graphic() => byte,
        _ if byte.is_ascii_whitespace() => b' ',
        _ => 0,
    }
}
