//! `std::fs` and `tokio::fs` use the simulated disk: a crash loses unsynced data, and the explanation identifies the
//! lost write.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

use squall::prelude::*;
use squall::workloads::NoWorkload;
use squall_engine::trial::SystemUnderTest;
use tokio::io::AsyncWriteExt;

use super::{Served, servers};
use crate::common::command;

/// How the server persists its counter.
#[derive(Clone, Copy, Debug)]
enum Way {
    Synced,
    /// The write buffer is flushed and fsynced only by a destructor.
    InDestructor,
    Unsynced,
    UnsyncedInTokio,
    /// Renames a new file over the old one, using a raw system call that bypasses libc.
    Renamed {
        syncs_directory: bool,
    },
}

/// A server that appends a byte every 10 ms, and expects every byte to survive a crash.
struct Counter {
    way: Way,
    acknowledged: RefCell<u64>,
    loss: RefCell<Option<Violation>>,
}

struct SyncedOnDrop(BufWriter<File>);

impl Drop for SyncedOnDrop {
    fn drop(&mut self) {
        let _ = self.0.flush().and_then(|()| self.0.get_ref().sync_all());
    }
}

fn open_counter() -> std::io::Result<File> {
    fs::OpenOptions::new().create(true).append(true).open("counter")
}

impl System for Counter {
    type Client = ();

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Served {
        let mut file = open_counter()?;
        file.sync_all()?;
        File::open(".")?.sync_all()?;
        let found = file.metadata()?.len();
        if found < self.acknowledged.replace(found) {
            self.loss.replace(Some(Violation::new("durability", "lost", "the counter went back")));
        }
        let mut buffered = SyncedOnDrop(BufWriter::new(file.try_clone()?));
        let mut of_tokio = tokio::fs::File::from_std(file.try_clone()?);
        for count in found + 1.. {
            match self.way {
                Way::Synced => file.write_all(b"x").and_then(|()| file.sync_data())?,
                Way::InDestructor => buffered.0.write_all(b"x")?,
                Way::Unsynced => file.write_all(b"x")?,
                Way::UnsyncedInTokio => of_tokio.write_all(b"x").await?,
                Way::Renamed { syncs_directory } => {
                    let mut new = File::create("new")?;
                    new.set_len(count).and_then(|()| new.flush()).and_then(|()| new.sync_all())?;
                    rustix::fs::rename("new", "counter")?;
                    File::open(if syncs_directory { "." } else { "counter" })?.sync_all()?;
                }
            }
            self.acknowledged.replace(count);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }

    fn probe(&self) -> Result<(), Violation> {
        self.loss.borrow().clone().map_or(Ok(()), Err)
    }
}

fn counter(way: Way) -> Trial<impl SystemUnderTest<NoWorkload>, NoWorkload> {
    let system = move || Counter { way, acknowledged: RefCell::new(0), loss: RefCell::new(None) };
    trial(system, workloads::none())
        .nemesis("lose-unsynced")
        .duration(Duration::from_secs(2))
        .seeds(0..4)
        .shrink_limit(Duration::ZERO)
}

/// Runs a trial and returns its failure message.
fn failure(trial: Trial<impl SystemUnderTest<NoWorkload>, NoWorkload>) -> String {
    let directory = command::directory();
    let trial = trial.results(directory.path());
    crate::common::command::checked(
        *catch_unwind(AssertUnwindSafe(|| trial.assert_valid()))
            .expect_err("a loss")
            .downcast()
            .expect("a message"),
    )
}

#[test]
fn synced_writes_survive_and_stay_off_the_real_disk() {
    counter(Way::Synced).nemesis("crash,torn-write").assert_valid();
    assert!(!std::path::Path::new("counter").exists());
}

#[test]
fn a_destructor_saves_nothing_in_a_crash() {
    let message = failure(counter(Way::InDestructor).nemesis("crash"));
    assert!(message.contains("of counter, which was still in its memory"), "{message}");
    assert!(
        message.contains("the file was opened in all::rust::confinement::storage::open_counter"),
        "{message}"
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_explanation_names_the_lost_write_and_its_place() {
    for way in [Way::Unsynced, Way::UnsyncedInTokio] {
        let message = failure(counter(way));
        let line = message.lines().find(|line| line.contains("n1 loses the write of 1 byte at offset "));
        let place = line.and_then(|line| line.split_once(" of counter, made in "));
        assert!(place.is_some_and(|(_, place)| place.contains("storage")), "{way:?}: {message}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn only_a_strict_disk_needs_the_sync_of_a_directory() {
    let renamed = |syncs_directory| counter(Way::Renamed { syncs_directory });
    renamed(false).assert_valid();
    renamed(true).strict_disks().assert_valid();
    assert!(failure(renamed(false).strict_disks()).contains("n1 loses the rename to counter"));
}

#[test]
fn a_fault_of_the_disk_has_no_effect_on_a_server_without_files() {
    let outcome = servers(1, async |_| Ok(())).nemesis("torn-write").duration(Duration::from_secs(2)).run();
    assert!(outcome.faults_injected() > 0);
    assert_eq!(outcome.faults_effective(), 0);
    assert!(
        outcome.remarks.iter().any(|note| note.contains("no fault had an effect")),
        "{:?}",
        outcome.remarks
    );
}
