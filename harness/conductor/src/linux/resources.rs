//! The resources of a machine as its programs see them: one processor, fixed memory and disk space, and no load.
//!
//! The host's figures differ from run to run, so the conductor answers the calls and the reads of `/proc` that would show them.

use std::fs::{self, File};
use std::io::{Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use crate::EPOCH_S;

use super::random::mix;
use super::thread::{Handled, Thread};
use super::{Program, paths, ptrace, transfers};

const NS_PER_S: u64 = 1_000_000_000;
/// The memory of a machine, half of which is free, and that of each process, in KiB.
const MEMORY_KIB: u64 = 8 << 20;
const RESIDENT_KIB: u64 = 64 << 10;
/// The blocks of a disk, half of which are free.
const BLOCKS: u64 = 1 << 24;
/// The longest file of `/proc` that is corrected.
const TEXT_BYTES_MAX: usize = 1 << 14;

impl Program {
    /// Handles a call that shows resources.
    pub(super) fn show_resources(&mut self, thread: &mut Thread) -> Handled {
        let [first, second, third, ..] = thread.arguments();
        // Programs seem to compute for a tenth of the time.
        let (used_ns, up_ns) = (self.time.now_ns() / 10, self.up_ns());
        match thread.call() {
            libc::SYS_getrusage => {
                let mut usage = [0; 18];
                (usage[0], usage[1], usage[4]) =
                    (used_ns / NS_PER_S, used_ns % NS_PER_S / 1_000, RESIDENT_KIB);
                ptrace::write_words(thread.id, second, &usage);
            }
            libc::SYS_times => {
                ptrace::write_words(thread.id, first, &[used_ns / 10_000_000, 0, 0, 0]);
                return thread.skip((up_ns / 10_000_000) as i64);
            }
            libc::SYS_sysinfo => {
                let (total, free) = (MEMORY_KIB << 10, MEMORY_KIB << 9);
                ptrace::write_words(
                    thread.id,
                    first,
                    &[up_ns / NS_PER_S, 0, 0, 0, total, free, 0, 0, 0, 0, 1, 0, 0, 1],
                );
            }
            libc::SYS_sched_getaffinity if second < 8 => return thread.fail(libc::EINVAL),
            libc::SYS_sched_getaffinity => {
                ptrace::write_words(thread.id, third, &[1]);
                return thread.skip(8);
            }
            libc::SYS_getcpu => {
                [first, second].iter().for_each(|place| ptrace::write(thread.id, *place, &[0; 4]))
            }
            _ => {
                match self.execute(thread) {
                    Ok(0) => ptrace::write_words(
                        thread.id,
                        second + 16,
                        &[BLOCKS, BLOCKS / 2, BLOCKS / 2, BLOCKS, BLOCKS / 2, 0],
                    ),
                    Ok(_) => {}
                    Err(handled) => return handled,
                }
                return Handled::Continues;
            }
        }
        thread.skip(0)
    }

    fn up_ns(&self) -> u64 {
        self.time.show_ns(libc::CLOCK_MONOTONIC, self.time.now_ns())
    }

    /// Answers a read of a file in `/proc` that would show the host. `None` for other files.
    pub(super) fn read_resources(&mut self, thread: &Thread, mut file: &File) -> Option<Handled> {
        // SAFETY: the structure is valid with zeros, and the descriptor is open.
        let system = unsafe {
            let mut system: libc::statfs = std::mem::zeroed();
            libc::fstatfs(file.as_raw_fd(), &raw mut system);
            system
        };
        (system.f_type == libc::PROC_SUPER_MAGIC).then_some(())?;
        let path = fs::read_link(paths::path_of(file)).ok()?;
        let parts = path.to_str()?.split('/').skip(2);
        let name: Vec<_> = parts.map(|part| if part.parse::<u32>().is_ok() { "PID" } else { part }).collect();
        let content = self.content(&name, file)?;
        let is_placed =
            !matches!(thread.call(), libc::SYS_read | libc::SYS_readv) && thread.registers.r10 != u64::MAX;
        let start = if is_placed { thread.registers.r10 } else { file.stream_position().ok()? };
        let (mut rest, mut count) = (content.as_bytes().get(start as usize..).unwrap_or_default(), 0);
        for (address, length) in transfers::buffers(thread.id, &thread.registers) {
            let piece;
            (piece, rest) = rest.split_at(rest.len().min(length as usize));
            ptrace::write(thread.id, address, piece);
            count += piece.len() as u64;
        }
        if !is_placed {
            let _ = file.seek(SeekFrom::Start(start + count));
        }
        Some(thread.skip(count as i64))
    }

    /// Returns the content of a file by the parts of its path below `/proc`; `None` if the kernel's is right.
    fn content(&mut self, name: &[&str], file: &File) -> Option<String> {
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
        let (up_s, free_kib) = (self.up_ns() / NS_PER_S, MEMORY_KIB / 2);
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
                    EPOCH_S - self.time.show_ns(libc::CLOCK_MONOTONIC, 0) / NS_PER_S,
                );
                format!(
                    "cpu  {times}\ncpu0 {times}\nctxt 0\nbtime {boot_s}\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n"
                )
            }
            ["loadavg"] => "0.00 0.00 0.00 1/1 1\n".into(),
            ["uptime"] => format!("{up_s}.00 {up_s}.00\n"),
            ["cpuinfo"] => without(&["cpu MHz", "bogomips"])?.split_inclusive("\n\n").next()?.into(),
            ["sys", "kernel", "random", "uuid"] => identifier(self.random.next()),
            ["sys", "kernel", "random", "boot_id"] => identifier(mix(self.seed)),
            ["sys", "fs", "file-nr"] => "1024\t0\t1048576\n".into(),
            _ => return None,
        })
    }
}

/// Returns the line of `/proc/PID/stat` without the figures of the host. The fields have the numbers of proc(5).
fn process_statistics(real: &str) -> Option<String> {
    let (name, fields) = real.rsplit_once(") ")?;
    let correct = |(field, number): (&str, u32)| match number {
        3 if field != "Z" => "S".to_owned(),
        10..=17 | 35 | 39 | 42..=44 => "0".into(),
        22 => "100000".into(),
        24 => (RESIDENT_KIB / 4).to_string(),
        _ => field.into(),
    };
    Some(format!("{name}) {}", fields.split(' ').zip(3..).map(correct).collect::<Vec<_>>().join(" ")))
}
