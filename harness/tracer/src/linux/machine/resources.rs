//! The virtual hardware that programs see: one CPU, fixed memory and disk space, and no load.
//!
//! The host's values vary between runs, so the tracer emulates the syscalls and `/proc` reads that would expose them.
//! It does the same for random bytes.

use std::fs::{self, File, Metadata};
use std::io::{Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt};

use crate::linux::calls::requests::{Resource, Transfer};
use crate::linux::files::paths;
use crate::linux::files::tracker::DiskTracker;
use crate::linux::random::{Random, mix};
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::clock::Clock;
use crate::linux::tracing::memory::{BadAddress, Buffer};

use super::mount_table;

const NS_PER_S: u64 = 1_000_000_000;
/// The reported total memory (half of it free) and resident size per process, in KiB.
const MEMORY_KIB: u64 = 8 << 20;
const RESIDENT_KIB: u64 = 64 << 10;
/// The reported number of disk blocks, half of which are free.
const BLOCKS: u64 = 1 << 24;
/// The maximum size of a `/proc` file that the tracer rewrites.
const TEXT_BYTES_MAX: usize = 1 << 14;
/// The maximum number of random bytes returned per syscall, as on Linux before 5.18.
const RANDOM_BYTES_MAX: u64 = 32 << 20;
/// The length of a clock tick as reported by `times`.
const TICK_NS: u64 = 10_000_000;

/// Handles a syscall that queries system resources.
pub(crate) fn show(thread: &mut Thread, resource: Resource, runner: &mut Runner<'_>) -> Handling {
    let memory = thread.memory();
    // Report a CPU usage of 10%.
    let used_ns = runner.clock().now_ns() / 10;
    let up_ns = runner.clock().show_ns(libc::CLOCK_MONOTONIC);
    let result = match resource {
        Resource::Usage(place) => {
            // `rusage` starts with user time, system time and maximum resident set size.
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
            // The two fields set to 1 are `procs` and `mem_unit`.
            memory.write_words(place, &[up_ns / NS_PER_S, 0, 0, 0, total, free, 0, 0, 0, 0, 1, 0, 0, 1])?;
            0
        }
        Resource::Affinity(set) if set.length < 8 => return Ok(thread.fail(libc::EINVAL)),
        Resource::Affinity(set) => {
            memory.write_words(set.address, &[1])?;
            8
        }
        Resource::Cpu { cpu_place, node_place } => {
            for place in [cpu_place, node_place].into_iter().filter(|place| !place.is_null()) {
                memory.write(place, &0_u32.to_ne_bytes())?;
            }
            0
        }
        Resource::FileSystem(place) => {
            if runner.execute(thread)? == 0 {
                // Total, free and available blocks; total and free inodes; the file system ID.
                let counts = [BLOCKS, BLOCKS / 2, BLOCKS / 2, BLOCKS, BLOCKS / 2, 0];
                memory
                    .write_words(place.plus(std::mem::offset_of!(libc::statfs, f_blocks) as u64), &counts)?;
            }
            return Ok(Handled::Continues);
        }
    };
    Ok(thread.skip(result as i64))
}

/// Deterministic replacements for data that would otherwise come from the host: random bytes and `/proc` files.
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

    /// Returns the generator for the program's random bytes and fsync latencies.
    pub(crate) fn random(&mut self) -> &mut Random {
        &mut self.random
    }

    /// Completes a syscall by filling `buffers` with random bytes.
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

    /// Emulates a read from a device or file that would expose host state. Returns `None` for all other files.
    pub(crate) fn read(
        &mut self,
        thread: &Thread,
        transfer: Transfer,
        mut file: &File,
        metadata: &Metadata,
        clock: &Clock,
        tracker: &DiskTracker,
    ) -> Handling<Option<Handled>> {
        if is_random_device(metadata) {
            return self.fill_randomly(thread, &transfer.data.buffers(thread.memory())?).map(Some);
        }
        // `/proc` files report a size of 0.
        if !metadata.is_file() || metadata.len() > 0 {
            return Ok(None);
        }
        let Some(content) = self.content_of(file, clock, tracker) else { return Ok(None) };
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

    /// Returns the simulated contents of a `/proc` file, or `None` if the file is outside `/proc` or needs no changes.
    fn content_of(&mut self, file: &File, clock: &Clock, tracker: &DiskTracker) -> Option<String> {
        // SAFETY: all zeros is a valid `statfs`, and the descriptor is open.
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
        match name[..] {
            ["PID", .., "mounts"] => Some(mount_table::mounts(tracker.users().as_deref())),
            ["PID", .., "mountinfo"] => Some(mount_table::mount_info(tracker.users().as_deref())),
            _ => self.content(&name, file, clock),
        }
    }

    /// Returns a file's simulated contents, given its path components under `/proc`, or `None` if it needs no changes.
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
                // Keep the headers and drop the counters.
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

/// Replaces the host-dependent values in a `/proc/PID/stat` line. Fields are numbered as in proc(5).
fn process_statistics(real: &str) -> Option<String> {
    let (name, fields) = real.rsplit_once(") ")?;
    let correct = |(field, number): (&str, u32)| match number {
        3 if field != "Z" => "S".to_owned(),
        10..=17 | 35 | 39 | 42..=44 => "0".into(),
        // Report that every process started one second after boot.
        22 => "100".into(),
        24 => (RESIDENT_KIB / 4).to_string(),
        _ => field.into(),
    };
    Some(format!("{name}) {}", fields.split(' ').zip(3..).map(correct).collect::<Vec<_>>().join(" ")))
}
