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
//! Taking a snapshot does not affect the run. Unsupported state causes an error that describes it.

mod descriptors;
mod kernel;
mod machine;
mod numbers;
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
use self::machine::MachineImage;
use self::processes::Family;
use self::sources::NamelessFiles;
use self::store::Store;
use crate::linux::program::saved::SavedProgram;
use crate::linux::{NetworkCard, Program, Routes, SealedMachine};

/// A run's machines, network interfaces and routes.
#[derive(Debug)]
pub struct Equipment {
    /// All machines, including those with no running programs.
    pub machines: Vec<SealedMachine>,
    /// The network interfaces that the programs use.
    pub cards: Vec<NetworkCard>,
    /// The routing tables for the programs' networks.
    pub routes: Vec<Routes>,
}

/// A point-in-time copy of programs, along with their machines and networks.
pub struct Snapshot {
    machines: Vec<MachineImage>,
    cards: Vec<Ipv4Addr>,
    routes: Vec<Routes>,
    programs: Vec<(SavedProgram<FileIndex>, Family)>,
    open_files: OpenFiles,
    nameless: NamelessFiles,
    store: Store,
}

/// Where a program runs: its node ID, and the indexes of its machine, network interface and routes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seat {
    pub(crate) node: u32,
    pub(crate) machine: usize,
    pub(crate) card: usize,
    pub(crate) routes: usize,
}

/// Maps the file descriptors and thread IDs in the tracer's state to or from their snapshot representation.
pub(crate) struct Translation<'a, From, To> {
    pub(crate) descriptor: &'a dyn Fn(&From) -> io::Result<To>,
    pub(crate) thread: &'a dyn Fn(pid_t) -> pid_t,
}

/// Returns the error for program state that snapshots do not support.
pub(crate) fn refuse<T>(what: impl std::fmt::Display) -> io::Result<T> {
    Err(io::Error::other(format!("a program has {what}")))
}

impl Snapshot {
    /// Takes a snapshot of the given machines and all their programs, using at most `bytes_max` bytes.
    ///
    /// # Errors
    ///
    /// If some state cannot be saved. Such state is often transient, so a later attempt may succeed.
    pub fn take(equipment: &Equipment, programs: &[&Program], bytes_max: u64) -> io::Result<Self> {
        // The cheap steps that often fail come first.
        let seats =
            programs.iter().map(|program| program.seat_in(equipment)).collect::<io::Result<Vec<_>>>()?;
        if !equipment.cards.iter().all(NetworkCard::is_idle) {
            return refuse("packets in flight");
        }
        let (mut store, mut nameless) = (Store::new(bytes_max)?, NamelessFiles::default());
        let collector = RefCell::new(descriptors::Collector::default());
        let mut saved = Vec::new();
        for (program, seat) in programs.iter().zip(seats) {
            let tables = collector.borrow_mut().add_processes(&program.process_ids(), seat)?;
            let descriptor = &|file: &File| collector.borrow_mut().add_own(file, seat);
            let known = program.save(seat, &Translation { descriptor, thread: &|id| id })?;
            if program.is_at_work() {
                collector.borrow().check_epolls(&tables)?;
            }
            saved.push((known, tables));
        }
        let open_files = collector.into_inner().save(equipment, &mut nameless, &mut store)?;
        equipment.cards.iter().try_for_each(|card| card.enter(sockets::check_closed_ones))?;

        let mut programs = Vec::new();
        for (program, tables) in saved {
            let machine = &equipment.machines[program.seat.machine];
            programs.push((program, Family::save(tables, machine, &mut nameless, &mut store)?));
        }
        let machines = equipment.machines.iter().map(|machine| MachineImage::save(machine, &mut store));
        Ok(Self {
            machines: machines.collect::<io::Result<_>>()?,
            cards: equipment.cards.iter().map(NetworkCard::address).collect(),
            routes: equipment.routes.iter().map(|routes| routes.copy(&[])).collect(),
            programs,
            open_files,
            nameless,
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
    pub fn resume(&self) -> io::Result<(Equipment, Vec<Program>)> {
        crate::linux::isolate_network().map_err(io::Error::other)?;
        let cards = self.cards.iter().map(|address| NetworkCard::new(*address).map_err(io::Error::other));
        let cards = cards.collect::<io::Result<Vec<_>>>()?;
        // Create sockets first, because Unix sockets are bound while the machine's files are restored.
        let sockets = self.open_files.sockets.create(&cards)?;
        let mut files = self.nameless.begin();
        let mut machines = Vec::new();
        for (index, image) in self.machines.iter().enumerate() {
            let bindings = self.open_files.sockets.bindings(index, &sockets);
            machines.push(image.restore(&bindings, &mut files, &self.store)?);
        }
        self.open_files.sockets.complete(&sockets)?;
        files.complete(&self.store)?;
        cards.iter().try_for_each(|card| card.receive().map(drop))?;

        let roots =
            self.machines.iter().zip(&machines).map(|(old, new)| (old.root.clone(), new.path("/".as_ref())));
        let roots: Vec<_> = roots.collect();
        let routes = self.routes.iter().map(|routes| routes.copy(&roots)).collect();
        let equipment = Equipment { machines, cards, routes };
        let programs = self.resume_programs(&equipment, sockets, &files)?;
        Ok((equipment, programs))
    }

    fn resume_programs(
        &self,
        equipment: &Equipment,
        sockets: descriptors::Opened,
        files: &sources::Files<'_>,
    ) -> io::Result<Vec<Program>> {
        let numbers = equipment.machines.iter().map(numbers::Numbers::of).collect::<io::Result<Vec<_>>>()?;
        let mut born = Vec::new();
        for (program, family) in &self.programs {
            let clock = program.clock.restore()?;
            let launch = |executable: &_| program.launch(executable, equipment, &clock);
            born.push((family.create(launch, clock.page(), &numbers[program.seat.machine])?, clock));
        }
        for (numbers, image) in numbers.into_iter().zip(&self.machines) {
            numbers.set_last(image.last_number)?;
        }

        // Files in `/proc` can be opened only now that the processes exist.
        let opened = self.open_files.open(sockets, equipment, files)?;
        let mut programs = Vec::new();
        for ((program, family), (newborn, clock)) in self.programs.iter().zip(born) {
            let machine = &equipment.machines[program.seat.machine];
            family.fill(
                &newborn,
                &processes::Supplies { machine, files, opened: &opened, store: &self.store },
            )?;
            let descriptor = &|index: &FileIndex| opened[index].try_clone();
            let translation = Translation { descriptor, thread: &|old| newborn.id_of(old) };
            programs.push(program.restore(equipment, clock, &translation)?);
            newborn.hand_over();
        }
        Ok(programs)
    }
}

impl std::fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Snapshot").field("bytes", &self.bytes()).finish_non_exhaustive()
    }
}
