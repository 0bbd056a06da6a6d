//! Runs a node of the built-in Paxos or primary-backup protocol as a TCP server, with a log in its working directory.
//!
//! The server exits after any disk error, and relies on being restarted.

mod clients;
mod connection;
mod frame;
mod journaled;
mod log;
mod options;
mod peers;
mod record;
mod redis;
mod server;
mod timers;

use std::error::Error;
use std::{env, io, panic, process};

use squall_cluster::bugs::Bugs;
use squall_cluster::paxos::{self, ReadPath};
use squall_cluster::primary_backup::{self, PrimaryBackupConfig, PrimaryBackupHost};
use squall_cluster::replica::Replica;

use crate::journaled::Journaled;
use crate::options::{Options, Protocol};
use crate::server::Server;

/// Low enough for a run of a few seconds to take and transfer snapshots.
const COMPACTION_SLOTS: u64 = 100;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let options = Options::parse(&arguments)?;
    if options.bugs != Bugs::NONE {
        // Squall reports a panic as a violation, but a planted bug counts only if clients see it.
        panic::set_hook(Box::new(|_| process::exit(1)));
    }
    match options.protocol {
        Protocol::Paxos => run_paxos(&options)?,
        Protocol::PrimaryBackup => run_primary_backup(&options)?,
    }
    Ok(())
}

fn run_paxos(options: &Options) -> io::Result<()> {
    let mut config = paxos::Config::new(options.id, options.nodes());
    // Unlike leases, a read index makes no assumption about clocks.
    config.reads = ReadPath::ReadIndex;
    config.limits.compaction_slots = COMPACTION_SLOTS;
    config.bugs = options.bugs;
    let identity = paxos::identity_records(&config);
    let mut server = Server::<Replica>::boot(options, config, identity)?;
    server.digest = |replica| Some(replica.machine().data().digest());
    server.run()
}

fn run_primary_backup(options: &Options) -> io::Result<()> {
    // Squall numbers the view service last, and the protocol expects it first.
    let mut hosts = options.nodes();
    hosts.rotate_right(1);
    match PrimaryBackupConfig::new(options.id, &hosts, options.bugs) {
        PrimaryBackupConfig::Server(config) => Server::<Journaled>::boot(options, config, Vec::new())?.run(),
        config @ PrimaryBackupConfig::ViewService(_) => {
            let identity = primary_backup::identity_records(&config);
            Server::<PrimaryBackupHost>::boot(options, config, identity)?.run()
        }
    }
}
