//! Snapshots: machines, their networks and their programs as plain data, from which any thread can make them again.
//!
//! A snapshot is no fork. A fork cannot give a child the memory of another process, so it could not copy a server with several.
//! Plain data also needs no process and no file that could be left behind, and several threads can resume it at once.
//!
//! | module | saves |
//! |---|---|
//! | [`processes`] | their family, memory, signals and threads |
//! | [`descriptors`], [`sockets`] | everything that is open |
//! | [`machine`] | the files ([`tree`]), System V's memory ([`segments`]) and the next of the [`numbers`] of processes |
//! | [`sources`] | the files behind descriptors and mappings, also those without a name |
//!
//! Taking a snapshot does not change the run. A state that is not known here is an error which names it.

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

/// The machines and the networks of a run.
#[derive(Debug)]
pub struct Equipment {
    /// All machines, also those on which nothing runs.
    pub machines: Vec<SealedMachine>,
    /// The networks of the programs.
    pub cards: Vec<NetworkCard>,
    /// The routes in these networks.
    pub routes: Vec<Routes>,
}

/// The state of programs and their equipment at one moment.
pub struct Snapshot {
    machines: Vec<MachineImage>,
    cards: Vec<Ipv4Addr>,
    routes: Vec<Routes>,
    programs: Vec<(SavedProgram<FileIndex>, Family)>,
    open_files: OpenFiles,
    nameless: NamelessFiles,
    store: Store,
}

/// The node of a program, and the indexes of its machine, card and routes in the equipment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seat {
    pub(crate) node: u32,
    pub(crate) machine: usize,
    pub(crate) card: usize,
    pub(crate) routes: usize,
}

/// Turns the descriptors and the numbers of threads in the tracer's own state into those of a snapshot, or back.
pub(crate) struct Translation<'a, From, To> {
    pub(crate) descriptor: &'a dyn Fn(&From) -> io::Result<To>,
    pub(crate) thread: &'a dyn Fn(pid_t) -> pid_t,
}

/// Returns the error for a state that no snapshot can hold.
pub(crate) fn refuse<T>(what: impl std::fmt::Display) -> io::Result<T> {
    Err(io::Error::other(format!("a program has {what}")))
}

impl Snapshot {
    /// Saves all programs of some equipment in at most so many bytes.
    ///
    /// # Errors
    ///
    /// The state that cannot be saved. Much of that passes, so a later attempt may succeed.
    pub fn take(equipment: &Equipment, programs: &[&Program], bytes_max: u64) -> io::Result<Self> {
        // The cheap steps that often fail come first.
        let seats =
            programs.iter().map(|program| program.seat_in(equipment)).collect::<io::Result<Vec<_>>>()?;
        if !equipment.cards.iter().all(NetworkCard::is_idle) {
            return refuse("packets under way");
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

    /// Returns the memory that the snapshot takes.
    pub fn bytes(&self) -> u64 {
        self.store.bytes()
    }

    /// Makes the equipment and the programs again on the current thread, in their old order.
    ///
    /// # Errors
    ///
    /// The step that the operating system refused.
    pub fn resume(&self) -> io::Result<(Equipment, Vec<Program>)> {
        crate::linux::isolate_network().map_err(io::Error::other)?;
        let cards = self.cards.iter().map(|address| NetworkCard::new(*address).map_err(io::Error::other));
        let cards = cards.collect::<io::Result<Vec<_>>>()?;
        // A socket of Unix gets its name while the files of its machine are made.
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

        // The files of `/proc` exist only now.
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
