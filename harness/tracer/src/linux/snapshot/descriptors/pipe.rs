//! Saves and restores a pipe and its buffered data. An end that no process held is closed again after the restore.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};

use libc::c_int;

use crate::linux::files::paths::path_of;
use crate::linux::snapshot::kernel::{checked, control, count};
use crate::linux::snapshot::refuse;

#[derive(Default)]
pub(super) struct Pipe {
    capacity: c_int,
    bytes: Vec<u8>,
}

/// The read and write ends of a restored pipe, each with a flag that is set once it has been handed out.
pub(super) struct Ends([(File, bool); 2]);

impl Pipe {
    /// Saves the pipe state that is visible through `end`, without consuming the buffered data.
    pub(super) fn read(&mut self, end: &File, flags: c_int) -> io::Result<()> {
        self.capacity = control(end, libc::F_GETPIPE_SZ, 0)?;
        let length = count(end, libc::FIONREAD)?;
        if length > 0 && flags & libc::O_DIRECT != 0 {
            return refuse("packets in a pipe");
        }
        if length > self.bytes.len() && flags & libc::O_ACCMODE != libc::O_WRONLY {
            let Ends([(mut reader, _), (writer, _)]) = self.create()?;
            // SAFETY: the call takes no pointers.
            checked("tee", unsafe {
                libc::tee(end.as_raw_fd(), writer.as_raw_fd(), length, libc::SPLICE_F_NONBLOCK)
            } as i64)?;
            drop(writer);
            self.bytes.resize(length, 0);
            reader.read_exact(&mut self.bytes)?;
        }
        Ok(())
    }

    pub(super) fn create(&self) -> io::Result<Ends> {
        let (reader, writer) = io::pipe()?;
        let [reader, mut writer] = [OwnedFd::from(reader), writer.into()].map(File::from);
        // As at launch, this may fail if the user already has many large pipes.
        let _ = control(&writer, libc::F_SETPIPE_SZ, self.capacity);
        control(&writer, libc::F_SETFL, libc::O_NONBLOCK)?;
        writer.write_all(&self.bytes)?;
        Ok(Ends([(reader, false), (writer, false)]))
    }
}

impl Ends {
    /// Returns a pipe end for the access mode in `flags`. Each result is a separate open file description.
    pub(super) fn open(&mut self, flags: c_int) -> io::Result<File> {
        let access = flags & libc::O_ACCMODE;
        if let Some((end, is_given @ false)) = self.0.get_mut(access as usize) {
            *is_given = true;
            return end.try_clone();
        }
        File::options()
            .read(access != libc::O_WRONLY)
            .write(access != libc::O_RDONLY)
            .open(path_of(&self.0[0].0))
    }
}
