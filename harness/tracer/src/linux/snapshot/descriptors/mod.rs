//! Saves and restores the open files of programs and their tracer. Sharing of open file descriptions, including offsets
//! and flags, is preserved: the tracer recreates each one once and passes it into the descriptor [`table`] of every
//! process that had it.

mod epoll;
mod pipe;
mod position;
pub(super) mod table;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use libc::{c_int, pid_t};

use self::pipe::Pipe;
use self::position::Position;
use self::table::Table;
use super::kernel::{checked, control, field, read_text};
use super::sockets::Sockets;
use super::sources::{FileId, Files, Source, UnlinkedFiles, id_of};
use super::store::Store;
use super::{MachineConfig, Placement, obstacle, refuse};
use crate::linux::files::paths::path_of;
use crate::linux::time::timers::TFD_IOC_SET_TICKS;
use crate::linux::tracing::copies::{open_flags, own};

/// The major device number of stateless devices such as `/dev/null` and `/dev/urandom`.
const MEM_MAJOR: u32 = 1;

/// The index of an open file description in a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileIndex(usize);

/// The restored open files, by index.
pub(super) type Opened = BTreeMap<FileIndex, File>;

/// Collects the distinct open file descriptions that descriptors refer to.
#[derive(Default)]
pub(super) struct Collector {
    found: Vec<Found>,
    by_inode: BTreeMap<FileId, Vec<FileIndex>>,
    /// The files that the tracer itself has open. It has just polled any epoll instances among them.
    watched: Vec<FileIndex>,
}

/// An open file, with the first program and process found to hold it. `process` is `None` if only the tracer holds it.
pub(super) struct Found {
    pub(super) file: File,
    pub(super) placement: Placement,
    pub(super) process: Option<pid_t>,
}

impl Collector {
    /// Collects the descriptor tables of a program's processes.
    pub(super) fn add_processes(
        &mut self,
        processes: &[pid_t],
        placement: Placement,
    ) -> io::Result<Vec<Table>> {
        let mut read =
            |id: pid_t| Table::read(id, |file| self.add(Found { file, placement, process: Some(id) }));
        let mut tables = processes.iter().map(|id| read(*id)).collect::<io::Result<Vec<_>>>()?;
        table::assign_epolls(&mut tables)?;
        Ok(tables)
    }

    /// Collects a descriptor that the tracer holds on a program's behalf.
    pub(super) fn add_own(&mut self, file: &File, placement: Placement) -> io::Result<FileIndex> {
        self.add(Found { file: file.try_clone()?, placement, process: None })
            .inspect(|index| self.watched.push(*index))
    }

    /// Fails if a busy program may have just consumed events from an epoll instance whose event order cannot be saved.
    pub(super) fn check_epolls(&self, tables: &[Table]) -> io::Result<()> {
        let are_watched =
            tables.iter().flat_map(Table::ordered_epolls).all(|epoll| self.watched.contains(&epoll));
        if are_watched { Ok(()) } else { refuse("epoll events in progress") }
    }

    fn add(&mut self, new: Found) -> io::Result<FileIndex> {
        let similar = self.by_inode.entry(id_of(&new.file.metadata()?)).or_default();
        for index in &*similar {
            let (one, other) = (self.found[index.0].file.as_raw_fd(), new.file.as_raw_fd());
            // SAFETY: these calls take no pointers.
            let order =
                unsafe { libc::syscall(libc::SYS_kcmp, libc::gettid(), libc::gettid(), 0, one, other) };
            if checked("kcmp", order)? == 0 {
                return Ok(*index);
            }
        }
        let index = FileIndex(self.found.len());
        similar.push(index);
        self.found.push(new);
        Ok(index)
    }

    pub(super) fn save(
        &self,
        machine_config: &MachineConfig,
        unlinked: &mut UnlinkedFiles,
        store: &mut Store,
    ) -> io::Result<OpenFiles> {
        let mut saved = OpenFiles::default();
        let owner = |found: &Found| {
            obstacle::of_process(&machine_config.machines[found.placement.machine], found.process)
        };
        for found in &self.found {
            saved.add(found, machine_config, unlinked, store).map_err(owner(found))?;
        }
        if let Some(FileIndex(index)) = saved.sockets.find_reordered() {
            return refuse("closed one of several sockets that share a port")
                .map_err(owner(&self.found[index]));
        }
        Ok(saved)
    }

    pub(super) fn into_files(self) -> impl Iterator<Item = File> {
        self.found.into_iter().map(|found| found.file)
    }
}

#[derive(Default)]
pub(super) struct OpenFiles {
    /// The kind and status flags of each open file, by index.
    all: Vec<(Kind, c_int)>,
    pipes: BTreeMap<u64, Pipe>,
    pub(super) sockets: Sockets,
}

enum Kind {
    File {
        machine: usize,
        source: Source,
        position: Position,
    },
    /// One end of a pipe, identified by the pipe's inode number.
    Pipe(u64),
    Socket,
    Counter(Counter),
}

impl OpenFiles {
    fn add(
        &mut self,
        found: &Found,
        machine_config: &MachineConfig,
        unlinked: &mut UnlinkedFiles,
        store: &mut Store,
    ) -> io::Result<()> {
        let Found { file, placement, .. } = found;
        let (metadata, path, flags) = (file.metadata()?, fs::read_link(path_of(file))?, open_flags(file));
        let form = metadata.file_type();
        let is_plain_device = form.is_char_device() && libc::major(metadata.rdev()) == MEM_MAJOR;
        let kind = if flags & libc::O_ASYNC != 0 {
            return refuse("a descriptor that sends signals");
        } else if form.is_socket() {
            self.sockets.add(FileIndex(self.all.len()), found, &machine_config.nics[placement.nic])?;
            Kind::Socket
        } else if form.is_fifo() && path.is_relative() {
            self.pipes.entry(metadata.ino()).or_default().read(file, flags)?;
            Kind::Pipe(metadata.ino())
        } else if path.is_relative() {
            Kind::Counter(Counter::read(file, &path.to_string_lossy())?)
        } else if is_message_queue(file) {
            return refuse("a POSIX message queue");
        } else {
            let source = Source::new(&path, id_of(&metadata));
            match source {
                Source::Unlinked(_) if form.is_file() => unlinked.keep_open(file, &metadata, store)?,
                Source::Named(_) if form.is_file() || form.is_dir() || is_plain_device => {}
                _ => return refuse(format!("opened {}", path.display())),
            }
            Kind::File {
                machine: placement.machine,
                source,
                position: Position::read(file, &path, form.is_dir())?,
            }
        };
        self.all.push((kind, flags));
        Ok(())
    }

    /// Recreates all open files except sockets, which have already been restored.
    pub(super) fn open(
        &self,
        mut sockets: Opened,
        machine_config: &MachineConfig,
        files: &Files<'_>,
    ) -> io::Result<Opened> {
        let pipes = self.pipes.iter().map(|(inode, pipe)| Ok((*inode, pipe.create()?)));
        let mut pipes = pipes.collect::<io::Result<BTreeMap<_, _>>>()?;
        let mut opened = Opened::new();
        for (index, (kind, flags)) in (0..).map(FileIndex).zip(&self.all) {
            let file = match kind {
                Kind::File { machine, source, position } => {
                    let file = files.open(source, &machine_config.machines[*machine], *flags)?;
                    position.restore(&file)?;
                    file
                }
                Kind::Pipe(inode) => pipes.get_mut(inode).expect("each end has its pipe").open(*flags)?,
                Kind::Socket => sockets.remove(&index).expect("all sockets have been restored"),
                Kind::Counter(counter) => counter.create()?,
            };
            if flags & libc::O_PATH == 0 {
                control(&file, libc::F_SETFL, *flags)?;
            }
            opened.insert(index, file);
        }
        Ok(opened)
    }
}

/// An event notification descriptor, such as an epoll instance, eventfd or timerfd.
enum Counter {
    /// An epoll instance. Its entries are saved with a process's descriptor table.
    Epoll,
    Events {
        count: u64,
        is_semaphore: bool,
    },
    Signals {
        mask: u64,
    },
    /// A timerfd. Its deadline is saved with the tracer's state.
    Timer {
        clock: c_int,
        expirations: u64,
    },
}

impl Counter {
    fn read(file: &File, name: &str) -> io::Result<Self> {
        let details = details_of(file)?;
        Ok(match name.trim_start_matches("anon_inode:").trim_matches(['[', ']']) {
            "eventpoll" => Self::Epoll,
            "eventfd" => Self::Events {
                count: field(&details, "eventfd-count:", 16)?,
                is_semaphore: field(&details, "eventfd-semaphore:", 10).is_ok_and(|flag| flag == 1),
            },
            "signalfd" => Self::Signals { mask: field(&details, "sigmask:", 16)? },
            "timerfd" => Self::Timer {
                clock: field(&details, "clockid:", 10)? as c_int,
                expirations: field(&details, "ticks:", 10)?,
            },
            other => return refuse(format!("a descriptor of type {other}")),
        })
    }

    fn create(&self) -> io::Result<File> {
        // SAFETY: the only pointer is to the mask, which has the given size. Each call returns a new descriptor.
        let file = unsafe {
            own(match self {
                Self::Epoll => libc::epoll_create1(0).into(),
                Self::Events { is_semaphore: true, .. } => libc::eventfd(0, libc::EFD_SEMAPHORE).into(),
                Self::Events { .. } => libc::eventfd(0, 0).into(),
                Self::Signals { mask } => libc::syscall(libc::SYS_signalfd4, -1, mask, size_of_val(mask), 0),
                Self::Timer { clock, .. } => libc::timerfd_create(*clock, 0).into(),
            })
        };
        let mut file = file.ok_or_else(io::Error::last_os_error)?;
        match self {
            Self::Events { count, .. } => file.write_all(&count.to_ne_bytes())?,
            Self::Timer { expirations: count @ 1.., .. } => {
                // SAFETY: the ioctl reads one integer.
                checked("ioctl", unsafe { libc::ioctl(file.as_raw_fd(), TFD_IOC_SET_TICKS, count) })?;
            }
            _ => {}
        }
        Ok(file)
    }
}

fn is_message_queue(file: &File) -> bool {
    // SAFETY: both pointers are null, so the call only checks the descriptor.
    unsafe { libc::syscall(libc::SYS_mq_getsetattr, file.as_raw_fd(), 0_usize, 0_usize) == 0 }
}

/// Reads the `fdinfo` of one of the tracer's descriptors.
pub(super) fn details_of(file: &File) -> io::Result<String> {
    read_text(format!("/proc/thread-self/fdinfo/{}", file.as_raw_fd()))
}
