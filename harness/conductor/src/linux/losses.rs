//! The changes that a power loss takes from the files of a disk, in words.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use squall_durability::PAGE_BYTES;

use super::disk_files::{data_pages, read_page};
use super::image::{Image, Inode};

/// The most files that are named, and the most characters that are shown of one.
const FILES_MAX: usize = 5;
const SHOWN_MAX: usize = 120;

/// Compares the files below a directory with what is durable of them. Returns a phrase for each file that differs.
pub(super) fn describe(image: &mut Image, root: u64, directory: &Path) -> io::Result<Vec<String>> {
    let (mut lost, mut directories) = (Vec::new(), vec![(root, directory.to_owned())]);
    while let Some((parent, path)) = directories.pop() {
        for entry in fs::read_dir(path)? {
            let (own_name, path, file) =
                entry.and_then(|entry| Ok((entry.file_name(), entry.path(), entry.metadata()?)))?;
            let name = path.strip_prefix(directory).unwrap_or(&path).display().to_string();
            let words = match image.entry(parent, &own_name) {
                None if file.is_dir() => Some(format!("the directory {name}")),
                None => Some(format!("the file {name} with its {} bytes", file.len())),
                Some(durable) if durable != file.ino() => {
                    Some(format!("the new {name}, and has the one before"))
                }
                Some(durable) if file.is_dir() => {
                    directories.push((durable, path));
                    None
                }
                Some(durable) if file.is_file() => {
                    lost_bytes(&File::open(path)?, image.inode(durable), &name)?
                }
                Some(_) => None,
            };
            lost.extend(words.map(|words| (name, words)));
        }
    }
    lost.sort();
    let others =
        (lost.len() > FILES_MAX).then(|| format!("changes of {} more files", lost.len() - FILES_MAX));
    Ok(lost.into_iter().take(FILES_MAX).map(|(_, words)| words).chain(others).collect())
}

/// Describes the bytes of a file that are not durable, with the text among them.
fn lost_bytes(file: &File, durable: &Inode, name: &str) -> io::Result<Option<String>> {
    let (mut range, mut text) = (None, String::new());
    for number in data_pages(file, &(0..u64::MAX)) {
        let (page, start) = (read_page(file, number)?, number * PAGE_BYTES);
        let old = durable.pages.get(&number).map_or(&[][..], Vec::as_slice);
        let is_lost =
            |at: &usize| start + *at as u64 >= durable.length || page[*at] != *old.get(*at).unwrap_or(&0);
        let first = (page != old).then(|| (0..page.len()).find(is_lost)).flatten();
        let Some((first, last)) = first.zip(first.and_then(|_| (0..page.len()).rfind(is_lost))) else {
            continue;
        };
        range = Some((range.map_or(start + first as u64, |(first, _)| first), start + last as u64));
        for word in page[first..=last].split(|byte| !byte.is_ascii_graphic()).filter(|word| !word.is_empty())
        {
            if text.len() < SHOWN_MAX {
                text = format!("{text} {}", String::from_utf8_lossy(word));
            }
        }
    }
    let shown = text.trim_start();
    let shown = match shown.len() {
        0 => String::new(),
        1..SHOWN_MAX => format!(": {shown}"),
        _ => format!(": {} ...", &shown[..SHOWN_MAX]),
    };
    Ok(range.map(|(first, last)| format!("bytes {first} to {last} of {name}{shown}")))
}
