//! `squall doctor`: checks whether this machine can test unmodified programs.

use clap::Args;

use squall_pipeline::programs::{MACHINE_ADVICE, check_snapshots, examine_machine};

use super::console::Console;
use super::exit::Exit;

/// The last line of the advice for a host that cannot run programs in simulated time.
const REAL_TIME_NOTE: &str = "\
Without them, --real-time runs programs under the same faults, but no containers, and a failure may not be reproducible.
";

/// A note on the limits of this platform.
const PLATFORM_NOTE: &str = if cfg!(all(target_os = "linux", target_arch = "aarch64")) {
    "Support for aarch64 is experimental. x86-64 programs and images cannot run; build or pull with --platform linux/arm64.\n"
} else {
    ""
};

/// Check whether this machine can test unmodified programs and servers
#[derive(Args, Debug)]
pub(super) struct DoctorCommand {}

impl DoctorCommand {
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let findings = examine_machine();
        // Snapshots are optional: without them, tests are just slower.
        let snapshots =
            ("snapshots, which skip server startup (optional): checkpoint and restore", check_snapshots());
        let lines = findings.iter().chain([&snapshots]).map(|(ability, result)| match result {
            Ok(()) => format!("yes  {ability}\n"),
            Err(error) => format!("no   {ability}: {error}\n"),
        });
        let is_able = findings.iter().all(|(_, result)| result.is_ok());
        let advice = if is_able { String::new() } else { format!("{MACHINE_ADVICE}{REAL_TIME_NOTE}") };
        let console = Console::new(false, false);
        console.text(&(lines.collect::<String>() + PLATFORM_NOTE))?;
        for line in advice.split_inclusive('\n') {
            // The indented lines are there to be copied.
            if line.starts_with(' ') { console.data(line)? } else { console.text(line)? }
        }
        Ok(if is_able { Exit::Valid } else { Exit::Usage })
    }
}
