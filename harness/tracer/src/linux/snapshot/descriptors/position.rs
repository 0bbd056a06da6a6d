//! Saves and restores the offset of an open file or directory.
//!
//! A directory offset is a cookie that depends on the directory's whole history, so it means something else in a
//! restored copy. Only the start and the end of a directory can be restored.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::path::Path;

use crate::linux::snapshot::kernel::checked;
use crate::linux::snapshot::refuse;

#[derive(Clone, Copy)]
pub(super) enum Position {
    Offset(u64),
    EndOfDirectory,
}

impl Position {
    pub(super) fn read(mut file: &File, path: &Path, is_directory: bool) -> io::Result<Self> {
        // An `O_PATH` descriptor has no offset.
        let offset = file.stream_position().unwrap_or(0);
        if offset == 0 || !is_directory {
            return Ok(Self::Offset(offset));
        }
        // No entry fits into this buffer, so none is consumed.
        match read_entries(file, &mut [0]) {
            Ok(_) => Ok(Self::EndOfDirectory),
            Err(_) => refuse(format!("an unfinished scan of the directory {}", path.display())),
        }
    }

    pub(super) fn restore(self, mut file: &File) -> io::Result<()> {
        match self {
            Self::Offset(0) => {}
            Self::Offset(offset) => {
                file.seek(SeekFrom::Start(offset))?;
            }
            Self::EndOfDirectory => while read_entries(file, &mut [0; 4096])? > 0 {},
        }
        Ok(())
    }
}

fn read_entries(directory: &File, buffer: &mut [u8]) -> io::Result<i64> {
    // SAFETY: the length matches the buffer.
    checked("getdents64", unsafe {
        libc::syscall(libc::SYS_getdents64, directory.as_raw_fd(), buffer.as_mut_ptr(), buffer.len())
    })
}
