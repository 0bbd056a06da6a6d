//! Checkpoint and restore: saves machines, networks and programs as plain data that any thread can restore.
//!
//! Snapshots do not use `fork`, which cannot give a child another process's memory and so cannot copy a multi-process
//! server. Plain data also leaves no processes or files to leak, and several threads can restore it concurrently.
//!
//! | module | saves |
//! |---|---|
//! | [`processes`] | the process tree, memory, signals and threads |
//! | [`descriptors`], [`sockets`] | open files |
//! | [`machine`] | file systems ([`tree`]), System V shared memory ([`segments`]) and the next PID ([`numbers`]) |
//! | [`sources`] | the files that back descriptors and mappings, including unlinked ones |
//!
//! Taking a snapshot does not affect the run. Unsupported state causes an error that describes it and names its
//! owner ([`obstacle`]).

mod descriptors;
pub(crate) mod injection;
mod kernel;
mod locks;
mod machine;
pub(crate) mod numbers;
mod obstacle;
mod processes;
mod remote;
mod segments;
mod sockets;
mod sources;
mod store;
mod tree;

use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::net::Ipv4Addr;

use libc::pid_t;

use self::descriptors::{FileIndex, OpenFiles};
pub(crate) use self::kernel::count;
use self::machine::MachineImage;
pub(crate) use self::obstacle::refuse;
use self::processes::ProcessTree;
use self::sources::UnlinkedFiles;
use self::store::Store;
use crate::linux::program::saved::SavedProgram;
use crate::linux::{NetworkInterface, Program, Routes, Sandbox};

/// A run's machines, network interfaces and routes.
#[derive(Debug)]
pub struct MachineConfig {
    /// All machines, including those with no running programs.
    pub machines: Vec<Sandbox>,
    /// The network interfaces that the programs use.
    pub nics: Vec<NetworkInterface>,
    /// The routing tables for the programs' networks.
    pub routes: Vec<Routes>,
}

/// A point-in-time copy of programs, along with their machines and networks.
pub struct Snapshot {
    machines: Vec<MachineImage>,
    nics: Vec<Ipv4Addr>,
    routes: Vec<Routes>,
    programs: Vec<(SavedProgram<FileIndex>, ProcessTree)>,
    open_files: OpenFiles,
    unlinked: UnlinkedFiles,
    store: Store,
}

/// Where a program runs: its node ID, and the indexes of its machine, network interface and routes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Placement {
    pub(crate) node: u32,
    pub(crate) machine: usize,
    pub(crate) nic: usize,
    pub(crate) routes: usize,
}

/// Maps the file descriptors and thread IDs in the tracer's state to or from their snapshot representation.
pub(crate) struct Translation<'a, From, To> {
    pub(crate) descriptor: &'a dyn Fn(&From) -> io::Result<To>,
    pub(crate) thread: &'a dyn Fn(pid_t) -> pid_t,
}

impl Snapshot {
    /// Takes a snapshot of the given machines and all their programs, using at most `bytes_max` bytes.
    ///
    /// # Errors
    ///
    /// If some state cannot be saved. Such state is often transient, so a later attempt may succeed.
    pub fn take(machine_config: &MachineConfig, programs: &[&Program], bytes_max: u64) -> io::Result<Self> {
        // The cheap steps that often fail come first.
        let owner = |program: &Program, error| match program.sandbox() {
            Some(machine) => obstacle::of_process(machine, program.process_ids().first().copied())(error),
            None => error,
        };
        let placements = programs
            .iter()
            .map(|program| program.placement_in(machine_config).map_err(|error| owner(program, error)))
            .collect::<io::Result<Vec<_>>>()?;
        let machine_owner = |index: usize, error| {
            let running =
                programs.iter().zip(&placements).filter(|(_, placement)| placement.machine == index);
            let processes = running.filter_map(|(program, _)| program.process_ids().first().copied());
            obstacle::of_machine(error, &machine_config.machines[index], processes)
        };
        let check_each_nic = |check: &dyn Fn(&NetworkInterface) -> io::Result<()>| {
            machine_config.nics.iter().enumerate().try_for_each(|(index, nic)| {
                check(nic).map_err(|error| match placements.iter().find(|placement| placement.nic == index) {
                    Some(placement) => machine_owner(placement.machine, error),
                    None => error,
                })
            })
        };
        check_each_nic(&|nic| if nic.is_idle() { Ok(()) } else { refuse("packets in flight") })?;
        let (mut store, mut unlinked) = (Store::new(bytes_max)?, UnlinkedFiles::default());
        let collector = RefCell::new(descriptors::Collector::default());
        let collect = |program: &Program, placement| {
            let tables = collector.borrow_mut().add_processes(&program.process_ids(), placement)?;
            let descriptor = &|file: &File| collector.borrow_mut().add_own(file, placement);
            let known = program.save(placement, &Translation { descriptor, thread: &|id| id })?;
            if program.is_busy() {
                collector.borrow().check_epolls(&tables)?;
            }
            Ok((known, tables))
        };
        let mut saved = Vec::new();
        for (program, placement) in programs.iter().zip(&placements) {
            saved.push(collect(program, *placement).map_err(|error| owner(program, error))?);
        }
        check_each_nic(&|nic| nic.enter(sockets::check_closed_ones))?;
        let collector = collector.into_inner();
        let open_files = collector.save(machine_config, &mut unlinked, &mut store)?;
        let locked = locks::held_without_descriptor(collector.into_files())?;

        let mut programs = Vec::new();
        for (program, tables) in saved {
            let machine = &machine_config.machines[program.placement.machine];
            programs.push((program, ProcessTree::save(tables, machine, &locked, &mut unlinked, &mut store)?));
        }
        let machines = machine_config.machines.iter().enumerate().map(|(index, machine)| {
            MachineImage::save(machine, &mut store).map_err(|error| machine_owner(index, error))
        });
        Ok(Self {
            machines: machines.collect::<io::Result<_>>()?,
            nics: machine_config.nics.iter().map(NetworkInterface::address).collect(),
            routes: machine_config.routes.iter().map(|routes| routes.copy(&[])).collect(),
            programs,
            open_files,
            unlinked,
            store,
        })
    }

    /// Returns the snapshot's memory usage in bytes.
    pub fn bytes(&self) -> u64 {
        self.store.bytes()
    }

    /// Restores the machines, networks and programs on the current thread, in their original order.
    ///
    /// # Errors
    ///
    /// Returns the step that the operating system rejected.
    pub fn resume(&self) -> io::Result<(MachineConfig, Vec<Program>)> {
        crate::linux::isolate_network().map_err(io::Error::other)?;
        let nics = self.nics.iter().map(|address| NetworkInterface::new(*address).map_err(io::Error::other));
        let nics = nics.collect::<io::Result<Vec<_>>>()?;
        // Create sockets first, because Unix sockets are bound while the machine's files are restored.
        let sockets = self.open_files.sockets.create(&nics)?;
        let mut files = self.unlinked.begin();
        let mut machines = Vec::new();
        for (index, image) in self.machines.iter().enumerate() {
            let bindings = self.open_files.sockets.bindings(index, &sockets);
            machines.push(image.restore(&machines, &bindings, &mut files, &self.store)?);
        }
        self.open_files.sockets.complete(&sockets)?;
        files.complete(&self.store)?;
        nics.iter().try_for_each(|nic| nic.receive().map(drop))?;

        let roots =
            self.machines.iter().zip(&machines).map(|(old, new)| (old.root.clone(), new.path("/".as_ref())));
        let roots: Vec<_> = roots.collect();
        let routes = self.routes.iter().map(|routes| routes.copy(&roots)).collect();
        let machine_config = MachineConfig { machines, nics, routes };
        let programs = self.resume_programs(&machine_config, sockets, &files)?;
        files.protect()?;
        Ok((machine_config, programs))
    }

    fn resume_programs(
        &self,
        machine_config: &MachineConfig,
        sockets: descriptors::Opened,
        files: &sources::Files<'_>,
    ) -> io::Result<Vec<Program>> {
        let numbers =
            machine_config.machines.iter().map(numbers::PidAllocator::of).collect::<io::Result<Vec<_>>>()?;
        let mut born = Vec::new();
        for (program, family) in &self.programs {
            let clock = program.clock.restore()?;
            let launch = |executable: &_| program.launch(executable, machine_config, &clock);
            born.push((family.create(launch, clock.page(), &numbers[program.placement.machine])?, clock));
        }
        for (numbers, image) in numbers.into_iter().zip(&self.machines) {
            numbers.set_last(image.last_number)?;
        }

        // Files in `/proc` can be opened only now that the processes exist.
        let opened = self.open_files.open(sockets, machine_config, files)?;
        let mut programs = Vec::new();
        for ((program, family), (restored_threads, clock)) in self.programs.iter().zip(born) {
            let machine = &machine_config.machines[program.placement.machine];
            family.fill(
                &restored_threads,
                &processes::RestoreContext { machine, files, opened: &opened, store: &self.store },
            )?;
            let descriptor = &|index: &FileIndex| opened[index].try_clone();
            let translation = Translation { descriptor, thread: &|old| restored_threads.id_of(old) };
            programs.push(program.restore(machine_config, clock, &translation)?);
            restored_threads.hand_over();
        }
        Ok(programs)
    }
}

impl std::fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Snapshot").field("bytes", &self.bytes()).finish_non_exhaustive()
    }
}
