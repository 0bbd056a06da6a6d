//! The resources of a machine as its programs see them: one CPU, fixed memory and disk space, and no load.
//!
//! The host's figures differ from run to run, so the tracer answers the calls and the reads of `/proc` that would show them.
//! The same holds for its random bytes.

use std::fs::{self, File, Metadata};
use std::io::{Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt};

use crate::linux::calls::requests::{Resource, Transfer};
use crate::linux::files::paths;
use crate::linux::random::{Random, mix};
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::clock::Clock;
use crate::linux::tracing::memory::{BadAddress, Buffer};

const NS_PER_S: u64 = 1_000_000_000;
/// The memory of a machine, half of which is free, and that of each process, in KiB.
const MEMORY_KIB: u64 = 8 << 20;
const RESIDENT_KIB: u64 = 64 << 10;
/// The blocks of a disk, half of which are free.
const BLOCKS: u64 = 1 << 24;
/// The longest file of `/proc` that is corrected.
const TEXT_BYTES_MAX: usize = 1 << 14;
/// The most random bytes that a call returns, as on Linux before 5.18.
const RANDOM_BYTES_MAX: u64 = 32 << 20;
/// The time between two ticks of the call `times`.
const TICK_NS: u64 = 10_000_000;

/// Handles a call that shows resources.
pub(crate) fn show(thread: &mut Thread, resource: Resource, runner: &mut Runner<'_>) -> Handling {
    let memory = thread.memory();
    // Programs seem to compute for a tenth of the time.
    let used_ns = runner.clock().now_ns() / 10;
    let up_ns = runner.clock().show_ns(libc::CLOCK_MONOTONIC);
    let result = match resource {
        Resource::Usage(place) => {
            // A `rusage` begins with the times of the user and of the system, and the most resident memory.
            let mut usage = [0; size_of::<libc::rusage>() / 8];
            usage[..5].copy_from_slice(&[used_ns / NS_PER_S, used_ns % NS_PER_S / 1_000, 0, 0, RESIDENT_KIB]);
            memory.write_words(place, &usage)?;
            0
        }
        Resource::Times(place) => {
            if !place.is_null() {
                memory.write_words(place, &[used_ns / TICK_NS, 0, 0, 0])?;
            }
            up_ns / TICK_NS
        }
        Resource::System(place) => {
            let (total, free) = (MEMORY_KIB << 10, MEMORY_KIB << 9);
            // The two ones are the number of processes and the unit of memory.
            memory.write_words(place, &[up_ns / NS_PER_S, 0, 0, 0, total, free, 0, 0, 0, 0, 1, 0, 0, 1])?;
            0
        }
        Resource::Affinity(set) if set.length < 8 => return Ok(thread.fail(libc::EINVAL)),
        Resource::Affinity(set) => {
            memory.write_words(set.address, &[1])?;
            8
        }
        Resource::Processor { cpu_place, node_place } => {
            for place in [cpu_place, node_place].into_iter().filter(|place| !place.is_null()) {
                memory.write(place, &0_u32.to_ne_bytes())?;
            }
            0
        }
        Resource::FileSystem(place) => {
            if runner.execute(thread)? == 0 {
                // All, free and available blocks; all and free inodes; the number of the file system.
                let counts = [BLOCKS, BLOCKS / 2, BLOCKS / 2, BLOCKS, BLOCKS / 2, 0];
                memory
                    .write_words(place.plus(std::mem::offset_of!(libc::statfs, f_blocks) as u64), &counts)?;
            }
            return Ok(Handled::Continues);
        }
    };
    Ok(thread.skip(result as i64))
}

/// The source of everything that a program would otherwise learn from the host: random bytes, and the files of `/proc`.
#[derive(Clone, Debug)]
pub(crate) struct Sources {
    seed: u64,
    random: Random,
    boot_id: u64,
}

impl Sources {
    pub(crate) fn new(seed: u64, boot_id: u64) -> Self {
        Self { seed, random: Random::new(seed), boot_id }
    }

    pub(crate) fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the generator from which the program's random bytes and the lengths of its syncs come.
    pub(crate) fn random(&mut self) -> &mut Random {
        &mut self.random
    }

    /// Answers a call with random bytes in these buffers.
    pub(crate) fn fill_randomly(&mut self, thread: &Thread, buffers: &[Buffer]) -> Handling {
        let mut count = 0;
        for buffer in buffers {
            let bytes = self.random.bytes(buffer.length.min(RANDOM_BYTES_MAX - count) as usize);
            match thread.memory().write(buffer.address, &bytes) {
                Ok(()) => count += bytes.len() as u64,
                Err(BadAddress) if count > 0 => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(thread.skip(count as i64))
    }

    /// Answers a read of a device or a file that would show the host. `None` for all others.
    pub(crate) fn read(
        &mut self,
        thread: &Thread,
        transfer: Transfer,
        mut file: &File,
        metadata: &Metadata,
        clock: &Clock,
    ) -> Handling<Option<Handled>> {
        if is_random_device(metadata) {
            return self.fill_randomly(thread, &transfer.data.buffers(thread.memory())?).map(Some);
        }
        // The files of `/proc` seem to be empty.
        if !metadata.is_file() || metadata.len() > 0 {
            return Ok(None);
        }
        let Some(content) = self.content_of(file, clock) else { return Ok(None) };
        let Some(start) = transfer.offset.or_else(|| file.stream_position().ok()) else { return Ok(None) };
        let mut rest = content.as_bytes().get(start as usize..).unwrap_or_default();
        let mut count = 0;
        for buffer in transfer.data.buffers(thread.memory())? {
            let (piece, after) = rest.split_at(rest.len().min(buffer.length as usize));
            thread.memory().write(buffer.address, piece)?;
            count += piece.len() as u64;
            rest = after;
        }
        if transfer.offset.is_none() {
            let _ = file.seek(SeekFrom::Start(start + count));
        }
        Ok(Some(thread.skip(count as i64)))
    }

    /// Returns the content that a file of `/proc` has for programs; `None` if the kernel's is right, and for other files.
    fn content_of(&mut self, file: &File, clock: &Clock) -> Option<String> {
        // SAFETY: the structure is valid with zeros, and the descriptor is open.
        let system = unsafe {
            let mut system: libc::statfs = std::mem::zeroed();
            libc::fstatfs(file.as_raw_fd(), &raw mut system);
            system
        };
        if system.f_type != libc::PROC_SUPER_MAGIC {
            return None;
        }
        let path = fs::read_link(paths::path_of(file)).ok()?;
        let parts = path.to_str()?.split('/').skip(2);
        let name: Vec<_> = parts.map(|part| if part.parse::<u32>().is_ok() { "PID" } else { part }).collect();
        self.content(&name, file, clock)
    }

    /// Returns the content of a file by the parts of its path below `/proc`; `None` if the kernel's is right.
    fn content(&mut self, name: &[&str], file: &File, clock: &Clock) -> Option<String> {
        let real = || {
            let mut bytes = vec![0; TEXT_BYTES_MAX];
            let count = file.read_at(&mut bytes, 0).ok()?;
            Some(String::from_utf8_lossy(&bytes[..count]).into_owned())
        };
        let without = |starts: &[&str]| {
            let is_kept = |line: &&str| !starts.iter().any(|start| line.starts_with(start));
            Some(real()?.split_inclusive('\n').filter(is_kept).collect::<String>())
        };
        let identifier = |bits: u64| format!("{:08x}-0000-4000-8000-{:012x}\n", bits >> 32, mix(bits) >> 16);
        let (up_s, free_kib) = (clock.show_ns(libc::CLOCK_MONOTONIC) / NS_PER_S, MEMORY_KIB / 2);
        Some(match name {
            ["PID", "net", "dev" | "netstat" | "snmp" | "snmp6" | "sockstat"] => {
                // The counters are missing, and the headings stay.
                real()?.split_inclusive('\n').filter(|line| line.contains('|')).collect()
            }
            ["PID", .., "stat"] => process_statistics(&real()?)?,
            ["PID", .., "statm"] => format!("{} {} 0 0 0 0 0\n", RESIDENT_KIB, RESIDENT_KIB / 4),
            ["PID", .., "status"] => {
                let varying = [
                    "VmHWM",
                    "VmRSS",
                    "VmPTE",
                    "VmSwap",
                    "Rss",
                    "SigQ",
                    "Cpus_",
                    "Groups",
                    "voluntary",
                    "nonvoluntary",
                ];
                let own = format!(
                    "VmHWM:\t{RESIDENT_KIB} kB\nVmRSS:\t{RESIDENT_KIB} kB\nCpus_allowed:\t1\nCpus_allowed_list:\t0\n"
                );
                without(&varying)?.replace("t (tracing stop)", "S (sleeping)") + &own
            }
            ["PID", .., "mounts"] => "/dev/disk / ext4 rw 0 0\n".into(),
            ["PID", .., "mountinfo"] => "1 1 0:1 / / rw - ext4 /dev/disk rw\n".into(),
            ["PID", .., "cgroup"] => "0::/\n".into(),
            ["PID", .., "smaps" | "smaps_rollup" | "numa_maps" | "io" | "sched" | "schedstat"]
            | ["pressure", _] => String::new(),
            [
                "vmstat" | "diskstats" | "interrupts" | "softirqs" | "zoneinfo" | "cgroups" | "swaps"
                | "partitions",
            ] => String::new(),
            ["meminfo"] => format!(
                "MemTotal: {MEMORY_KIB} kB\nMemFree: {free_kib} kB\nMemAvailable: {free_kib} kB\nBuffers: 0 kB\nCached: 0 kB\n\
                 SwapTotal: 0 kB\nSwapFree: 0 kB\nHugepagesize: 2048 kB\n"
            ),
            ["stat"] => {
                let (times, boot_s) = (
                    format!("0 0 0 {up_s}00 0 0 0 0 0 0"),
                    clock.show_ns(libc::CLOCK_REALTIME).saturating_sub(clock.show_ns(libc::CLOCK_MONOTONIC))
                        / NS_PER_S,
                );
                format!(
                    "cpu  {times}\ncpu0 {times}\nctxt 0\nbtime {boot_s}\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n"
                )
            }
            ["loadavg"] => "0.00 0.00 0.00 1/1 1\n".into(),
            ["uptime"] => format!("{up_s}.00 {up_s}.00\n"),
            ["cpuinfo"] => without(&["cpu MHz", "bogomips"])?.split_inclusive("\n\n").next()?.into(),
            ["sys", "kernel", "random", "uuid"] => identifier(self.random.next()),
            ["sys", "kernel", "random", "boot_id"] => identifier(self.boot_id),
            ["sys", "fs", "file-nr"] => "1024\t0\t1048576\n".into(),
            _ => return None,
        })
    }

    pub(crate) fn reseed(&mut self, seed: u64) {
        *self = Self::new(seed, self.boot_id);
    }
}

/// Returns true for `/dev/random` and `/dev/urandom`.
fn is_random_device(file: &Metadata) -> bool {
    file.file_type().is_char_device()
        && matches!((libc::major(file.rdev()), libc::minor(file.rdev())), (1, 8 | 9))
}

/// Returns the line of `/proc/PID/stat` without the figures of the host. The fields have the numbers of proc(5).
fn process_statistics(real: &str) -> Option<String> {
    let (name, fields) = real.rsplit_once(") ")?;
    let correct = |(field, number): (&str, u32)| match number {
        3 if field != "Z" => "S".to_owned(),
        10..=17 | 35 | 39 | 42..=44 => "0".into(),
        // Every process seems to have started a second after the boot.
        22 => "100".into(),
        24 => (RESIDENT_KIB / 4).to_string(),
        _ => field.into(),
    };
    Some(format!("{name}) {}", fields.split(' ').zip(3..).map(correct).collect::<Vec<_>>().join(" ")))
}
