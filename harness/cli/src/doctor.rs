//! `squall doctor`: checks whether this machine can test unmodified programs.

use clap::Args;

use squall_pipeline::programs::{check_snapshots, examine_machine};

use super::console::Console;
use super::exit::Exit;

/// Advice on configuring the host so that it can run programs in simulated time.
const ADVICE: &str = "\
Programs need Linux 5.12 on x86-64, with ptrace, seccomp and user namespaces.
On aarch64, they need Linux 6.12 with 4 KiB pages. On Apple silicon, use an arm64 container, not an emulated x86-64 one.
In Docker, the default security profiles block them. Start the container with:
  --cap-add SYS_PTRACE --cap-add SYS_ADMIN --security-opt seccomp=unconfined --security-opt apparmor=unconfined
    --security-opt systempaths=unconfined
On Ubuntu 24.04 and later, and on GitHub's runners, allow user namespaces:
  sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
Elsewhere, check that user.max_user_namespaces is above 0 and kernel.yama.ptrace_scope is below 2.
Without them, --real-time runs the programs under the same faults, but a failure may not be reproducible.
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
        let advice = if is_able { "" } else { ADVICE };
        let console = Console::new(false, false);
        console.text(&(lines.collect::<String>() + PLATFORM_NOTE))?;
        for line in advice.split_inclusive('\n') {
            // The indented lines are there to be copied.
            if line.starts_with(' ') { console.data(line)? } else { console.text(line)? }
        }
        Ok(if is_able { Exit::Valid } else { Exit::Usage })
    }
}
