//! Sets and removes the breakpoints in a program's processes.
//!
//! A site has a breakpoint while code coverage has not reached it, or while a fault has armed it. Forks and snapshots
//! copy breakpoints along with the memory, so a hit is recognized by its address alone.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::sync::Arc;

use libc::pid_t;
use squall_durability::PAGE_BYTES;
use squall_model::code_coverage::CoverageObstacle;

use crate::linux::arch::debugging::{self, BREAKPOINT};
use crate::linux::threads::spins::executable;
use crate::linux::threads::stalls::Staller;
use crate::linux::threads::thread::Thread;
use crate::linux::tracing::mappings::Mappings;
use crate::linux::tracing::memory::{Address, Memory};

use super::code_map::CodeMap;
use super::collector::{CoverageCollector, ReachedSites};
use super::function_stalls::StallSites;

/// The breakpoints of a program. The default value sets none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Breakpoints {
    collector: Option<Arc<CoverageCollector>>,
    allows_stalls: bool,
    processes: BTreeMap<pid_t, Process>,
    /// True if any process has had breakpoints for code coverage.
    has_measured: bool,
}

#[derive(Clone, Debug)]
struct Process {
    /// The file name of the executable.
    name: String,
    code: Result<Code, CoverageObstacle>,
    /// True if the process has listened on a socket, or was forked from one that had.
    is_server: bool,
}

/// The own code of one process.
#[derive(Clone, Debug)]
struct Code {
    map: Arc<CodeMap>,
    /// The difference between addresses in the process and those in the file.
    shift: u64,
    reached: Option<Arc<ReachedSites>>,
    /// How many of the reached sites have lost their breakpoint in this process.
    removed: usize,
    stalls: StallSites,
}

/// Why a thread has received `SIGTRAP`.
#[derive(Debug)]
pub(crate) enum Trap {
    /// The signal is the program's own.
    OfProgram,
    /// The thread has hit a breakpoint, and is ready to continue.
    Passed,
    /// The same, at the entry of a function that a fault has selected.
    AtFunction(String),
}

impl Breakpoints {
    pub(crate) fn new(collector: Option<Arc<CoverageCollector>>, allows_stalls: bool) -> Self {
        Self { collector, allows_stalls, ..Self::default() }
    }

    pub(crate) fn has_measured(&self) -> bool {
        self.has_measured
    }

    /// Returns true if a stall fault applies to function entries.
    pub(crate) fn can_stall(&self) -> bool {
        self.allows_stalls && self.processes.values().any(|process| process.is_server && process.code.is_ok())
    }

    /// Sets the breakpoints of a process that has just loaded an executable.
    pub(crate) fn load(&mut self, process: pid_t) {
        if self.collector.is_none() && !self.allows_stalls {
            return;
        }
        let name = program_name(process);
        let reached = |map: &Arc<CodeMap>| Some(self.collector.as_ref()?.sites_of(&name, map));
        let code = Code::load(process, reached);
        self.has_measured |= self.collector.is_some() && code.is_ok();
        self.processes.insert(process, Process { name, code, is_server: false });
    }

    pub(crate) fn fork(&mut self, parent: pid_t, child: pid_t) {
        if let Some(copy) = self.processes.get(&parent).filter(|_| child != parent).cloned() {
            self.processes.insert(child, copy);
        }
    }

    pub(crate) fn forget(&mut self, process: pid_t) {
        self.processes.remove(&process);
    }

    /// Records that a process listens on a socket.
    pub(crate) fn note_listening(&mut self, process: pid_t) {
        let Some(process) = self.processes.get_mut(&process) else { return };
        process.is_server = true;
        if let Some(collector) = &self.collector {
            let map = process.code.as_ref().map(|code| &*code.map).map_err(|obstacle| *obstacle);
            collector.note_server(&process.name, map);
        }
    }

    /// Updates a process's breakpoints before a time slice.
    pub(crate) fn update(&mut self, thread: &Thread, staller: Option<&Staller>, now_ns: u64) {
        let Some(Process { code: Ok(code), is_server, .. }) = self.processes.get_mut(&thread.process) else {
            return;
        };
        let staller = if self.allows_stalls && *is_server { staller } else { None };
        let mut sites = code.stalls.select(staller.and_then(Staller::key), now_ns, &code.map);
        if staller.is_some_and(|staller| staller.is_ready(now_ns)) {
            sites.extend(code.stalls.rearm(now_ns));
        }
        if let Some(log) = code.reached.as_ref().map(|reached| reached.log()) {
            sites.extend(&log.order[code.removed..]);
            code.removed = log.order.len();
        }
        sites.sort_unstable();
        // This fails if the thread has been killed. A breakpoint that remains is handled when it is hit.
        let _ = code.write(thread.memory(), &sites);
    }

    /// Handles a `SIGTRAP`. Fails if a breakpoint cannot be removed.
    pub(crate) fn handle_trap(&mut self, thread: &Thread, now_ns: u64) -> io::Result<Trap> {
        let Some(code) = self.code_of(thread.process) else { return Ok(Trap::OfProgram) };
        let address = debugging::executed_breakpoint(thread.id);
        let Some(site) = address.and_then(|address| code.site_at(address)) else {
            return Ok(Trap::OfProgram);
        };
        let is_selected = code.stalls.hit(site, now_ns);
        code.reach(thread.memory(), site)?;
        debugging::rewind_breakpoint(thread.id);
        Ok(if is_selected { Trap::AtFunction(code.map.function_of(site).name.clone()) } else { Trap::Passed })
    }

    /// Removes the code coverage breakpoint from an instruction that is about to be single-stepped.
    pub(crate) fn uncover(&mut self, process: pid_t, thread: pid_t, address: u64) {
        if let Some(code) = self.code_of(process)
            && let Some(site) = code.site_at(address)
        {
            // If the breakpoint remains, single-stepping ends before it.
            let _ = code.reach(Memory::of(thread), site);
        }
    }

    fn code_of(&mut self, process: pid_t) -> Option<&mut Code> {
        self.processes.get_mut(&process)?.code.as_mut().ok()
    }

    /// Copies the state, translating PIDs with `process`.
    pub(crate) fn copy(&self, process: &dyn Fn(pid_t) -> pid_t) -> Self {
        let processes = self.processes.iter().map(|(id, own)| (process(*id), own.clone())).collect();
        Self { processes, collector: self.collector.clone(), ..*self }
    }
}

/// Returns the file name under which a program was started. Its executable may have another one, behind a link.
fn program_name(process: pid_t) -> String {
    let arguments = fs::read(format!("/proc/{process}/cmdline")).unwrap_or_default();
    let first = arguments.split(|byte| *byte == 0).next().unwrap_or_default();
    String::from_utf8_lossy(first.rsplit(|byte| *byte == b'/').next().unwrap_or_default()).into()
}

impl Code {
    /// Maps the executable of a process, and sets breakpoints at the sites that code coverage has not reached.
    fn load(
        process: pid_t,
        reached: impl FnOnce(&Arc<CodeMap>) -> Option<Arc<ReachedSites>>,
    ) -> Result<Self, CoverageObstacle> {
        let file = File::open(format!("/proc/{process}/exe")).map_err(|_| CoverageObstacle::NoSymbols)?;
        let (map, mappings) = (CodeMap::of(&file)?, Mappings::read(process));
        let path = executable(process);
        let text = mappings.iter().find(|mapping| mapping.is_code && mapping.path == path.to_string_lossy());
        let shift = text.and_then(|text| map.object.shift(&text.addresses, text.start.offset));
        let mut code = Self {
            shift: shift.ok_or(CoverageObstacle::Unwritable)?,
            reached: reached(&map),
            removed: 0,
            stalls: StallSites::default(),
            map,
        };
        let mut unreached = Vec::new();
        if let Some(log) = code.reached.as_ref().map(|reached| reached.log()) {
            unreached.extend((0..log.is_reached.len()).filter(|site| !log.is_reached[*site]));
            code.removed = log.order.len();
        }
        code.write(Memory::of(process), &unreached).map_err(|_| CoverageObstacle::Unwritable)?;
        Ok(code)
    }

    fn site_at(&self, address: u64) -> Option<usize> {
        self.map.site_at(address.wrapping_sub(self.shift))
    }

    fn reach(&self, memory: Memory, site: usize) -> io::Result<()> {
        self.reached.iter().for_each(|reached| reached.log().add(site));
        self.write(memory, &[site])
    }

    /// Gives each of the sorted sites the bytes that it should have now. Pages without any of them stay shared with the file.
    fn write(&self, memory: Memory, sites: &[usize]) -> io::Result<()> {
        let address = |site: usize| self.map.sites[site].address.wrapping_add(self.shift);
        for run in sites.chunk_by(|one, next| address(*next) / PAGE_BYTES <= address(*one) / PAGE_BYTES + 1) {
            let (start, last) = (address(run[0]), address(run[run.len() - 1]));
            // Other bytes may differ from the file too, as those of random number instructions do.
            let mut bytes = memory.read(Address(start), last - start + BREAKPOINT.len() as u64)?;
            let log = self.reached.as_ref().map(|reached| reached.log());
            for &site in run {
                let is_armed =
                    self.stalls.contains(site) || log.as_ref().is_some_and(|log| !log.is_reached[site]);
                let code = if is_armed { BREAKPOINT } else { self.map.sites[site].original };
                bytes[(address(site) - start) as usize..][..code.len()].copy_from_slice(&code);
            }
            drop(log);
            memory.write_code(Address(start), &bytes)?;
        }
        Ok(())
    }
}
