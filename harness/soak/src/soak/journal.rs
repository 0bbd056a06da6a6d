//! Keeps the records of a running soak up to date: the files that its programs have read, and the time that it has used.
//! Before a soak resumes, they show whether it still tests the same system.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::time::Duration;

use squall_files::results::StoreError;
use squall_pipeline::clocks::{CommandClock, Stopwatch, saturated};
use squall_pipeline::experiment::{Experiment, Phase, TestedSystem};

use super::seeds::Shard;
use super::usage::{CpuTime, ShardUsage, SoakUsage};
use crate::store::SoakDirectory;
use crate::store::soak_host::{SoakHost, named_files};

/// The interval between writes of the used time, which is the most that a SIGKILL loses.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// The result of comparing an unfinished soak with the system as it is now. Each string is a message for the user.
#[derive(Debug)]
pub enum Resumption {
    /// The soak can resume, possibly with a warning.
    Allowed(Option<String>),
    /// The stored seeds tested another system.
    Refused(String),
}

impl Resumption {
    /// Compares the files that a soak's programs have read with those on the disk. If none has changed, repeats a
    /// `finished` seed, whose programs may now find other files: behind a changed link, or earlier in a search path.
    ///
    /// # Errors
    ///
    /// Returns an error if the soak's record cannot be read.
    pub fn check(
        directory: &SoakDirectory,
        system: &TestedSystem,
        finished: Option<(&Experiment, u64)>,
    ) -> Result<Self, StoreError> {
        let unchecked =
            |reason| Ok(Self::Allowed(Some(format!("{reason}; if they have changed, use --anew"))));
        let mut now = SoakHost::here(system.is_in_real_time);
        let stored = match SoakHost::read(directory.path())? {
            None if finished.is_none() => return Ok(Self::Allowed(None)),
            None => return unchecked("this soak has no record of the files that its programs read"),
            Some(stored) if stored.is_in_real_time != now.is_in_real_time => {
                return Ok(Self::Refused("it differs in --real-time".into()));
            }
            Some(_) if now.is_in_real_time => {
                return unchecked("with --real-time, Squall cannot see which files the programs read");
            }
            Some(stored) => stored,
        };
        // On one machine, a new library is an upgrade. On another one, it is how the machines of a cluster differ.
        let is_same_machine = stored.is_same_machine(&now);
        let mut changed = stored.changed_on_disk();
        let is_open = changed.own.is_empty() && (changed.libraries.is_empty() || !is_same_machine);
        if let Some((experiment, seed)) = finished
            && is_open
        {
            now.add(
                &experiment.in_phase(Phase::Confirmation).execute_seed(&experiment.spec(seed)).files_read,
            );
            let mut unknown = now.unknown_to(&stored);
            changed.own = unknown.own;
            changed.libraries.append(&mut unknown.libraries);
        }
        if is_same_machine {
            changed.own.append(&mut changed.libraries);
        }
        if !changed.own.is_empty() {
            return Ok(Self::Refused(format!(
                "its programs' files have changed: {}",
                named_files(&changed.own)
            )));
        }
        let libraries = Some(&changed.libraries).filter(|paths| !paths.is_empty()).map(named_files);
        Ok(Self::Allowed(libraries.map(|paths| format!("this machine has other system libraries: {paths}"))))
    }
}

/// The records of a running soak.
#[derive(Debug)]
pub struct SoakJournal {
    directory: PathBuf,
    system: TestedSystem,
    clock: CommandClock,
    /// `None` for a system without programs, which its build id identifies.
    host: Option<SoakHost>,
    id: String,
    /// The time that earlier processes have used.
    earlier: ShardUsage,
    since_save: Stopwatch,
}

impl SoakJournal {
    /// Opens the records of a new soak, or of one that is allowed to resume.
    ///
    /// # Errors
    ///
    /// Returns an error if a record cannot be read or written.
    pub fn open(
        directory: &SoakDirectory,
        system: &TestedSystem,
        shard: Shard,
        clock: CommandClock,
    ) -> Result<Self, StoreError> {
        let path = directory.path();
        directory.remove_summary()?;
        let mut host = system.has_programs().then(|| SoakHost::here(system.is_in_real_time));
        if let Some(host) = &mut host {
            host.inputs = system.inputs.as_deref().cloned();
            if let Some(mut stored) = SoakHost::read(path)? {
                stored.forget(&stored.changed_on_disk().libraries);
                host.unite(&stored);
            }
            host.add(&system.take_files_read());
            host.write(path)?;
        }
        let unused = ShardUsage { shard, is_finished: false, elapsed_ms: 0, cpu_time: CpuTime::default() };
        let stored = SoakUsage::read(path)?.and_then(|mut usage| usage.soaks.pop_first());
        let (id, earlier) =
            stored.unwrap_or_else(|| (format!("{:016x}", RandomState::new().hash_one(path)), unused));
        let (directory, system) = (path.to_owned(), system.clone());
        Ok(Self { directory, system, clock, host, id, earlier, since_save: Stopwatch::start() })
    }

    /// Raises the time of earlier processes to what the lines of their seeds prove.
    pub fn cover(&mut self, elapsed: Duration, cpu_ms: u64) {
        self.earlier.elapsed_ms = self.earlier.elapsed_ms.max(saturated(elapsed.as_millis()));
        self.earlier.cpu_time = std::mem::take(&mut self.earlier.cpu_time).covering(cpu_ms);
    }

    /// Returns the wall time of earlier processes.
    fn earlier(&self) -> Duration {
        Duration::from_millis(self.earlier.elapsed_ms)
    }

    /// Returns the wall time of all processes.
    pub fn elapsed(&self) -> Duration {
        self.earlier().saturating_add(self.clock.wall())
    }

    /// Returns the CPU time of all processes.
    pub fn cpu_time(&self) -> CpuTime {
        let mut phases = self.system.cpu_by_phase();
        // Earlier releases had this field even if all failures were known.
        phases.entry(Phase::Counterfactual).or_default();
        let phases_ms =
            phases.into_iter().map(|(phase, time)| (phase, saturated(time.as_millis()))).collect();
        let mut all = CpuTime { total_ms: saturated(self.clock.cpu().as_millis()), phases_ms };
        all.add(&self.earlier.cpu_time);
        all
    }

    /// Records the files that programs have read since the last call. Call this before storing the line of a seed.
    ///
    /// # Errors
    ///
    /// Returns an error if the record cannot be written.
    pub fn record_files(&mut self) -> Result<(), StoreError> {
        let Some(host) = &mut self.host else { return Ok(()) };
        if host.add(&self.system.take_files_read()) { host.write(&self.directory) } else { Ok(()) }
    }

    /// Stores the used time if that is due.
    pub fn tick(&mut self) {
        if self.since_save.wall() >= SAVE_INTERVAL {
            self.since_save = Stopwatch::start();
            // The final write reports an error that persists.
            let _ = self.save(false);
        }
    }

    /// Returns the files that have changed while the soak ran, and records that no process may resume it or merge it
    /// with other soaks.
    ///
    /// # Errors
    ///
    /// Returns an error if the record cannot be written.
    pub fn find_changed_files(&mut self) -> Result<BTreeSet<String>, StoreError> {
        let Some(host) = &mut self.host else { return Ok(BTreeSet::new()) };
        let mut changed = host.changed_on_disk();
        changed.own.append(&mut changed.libraries);
        if !changed.own.is_empty() {
            host.mark_mixed(&changed.own);
            host.write(&self.directory)?;
        }
        Ok(changed.own)
    }

    /// Stores the used time, and whether the soak has run all its seeds.
    ///
    /// # Errors
    ///
    /// Returns an error if the record cannot be written.
    pub fn save(&self, is_finished: bool) -> Result<(), StoreError> {
        let (elapsed_ms, cpu_time) = (saturated(self.elapsed().as_millis()), self.cpu_time());
        let usage = ShardUsage { shard: self.earlier.shard, is_finished, elapsed_ms, cpu_time };
        SoakUsage { soaks: [(self.id.clone(), usage)].into() }.write(&self.directory)
    }
}
