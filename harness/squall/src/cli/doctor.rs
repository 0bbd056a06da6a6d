//! `squall doctor`: says whether this machine can test programs.

use clap::Args;

use crate::programs::examine_machine;

use super::console::Console;
use super::exit::Exit;

/// Say whether this machine can test unmodified programs and servers
#[derive(Args, Debug)]
pub(super) struct DoctorCommand {}

impl DoctorCommand {
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let findings = examine_machine();
        let lines = findings.iter().map(|(ability, result)| match result {
            Ok(()) => format!("yes  {ability}\n"),
            Err(error) => format!("no   {ability}: {error}\n"),
        });
        let is_able = findings.iter().all(|(_, result)| result.is_ok());
        let advice = "In a container, allow both: --cap-add SYS_PTRACE --cap-add SYS_ADMIN --security-opt seccomp=unconfined\n\
            Without them, --real-time runs the programs under the same faults, but a failure may not repeat.\n";
        let advice = if is_able { "" } else { advice };
        Console::new(false, false).data(&(lines.collect::<String>() + advice))?;
        Ok(if is_able { Exit::Valid } else { Exit::Usage })
    }
}
