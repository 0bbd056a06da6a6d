//! The steps before and after the launch of a service, most of which differ in a container. Service 0 is its main process.

use crate::network::Side;
use crate::running::node_program::NodeProgram;
use crate::servers::server_run::ServerRun;

impl ServerRun {
    /// Removes the state that ended with the container's previous main process.
    pub(crate) fn before_launch(&self, node: u32, service: usize) -> Result<(), String> {
        if service > 0 || self.cluster.role(node).container.is_none() {
            return Ok(());
        }
        let machine = self.site(node, Side::Server)?.machine.expect("containers run only in simulated time");
        let (name, gaps) = (self.cluster.name(node), &self.programs.gaps);
        for note in self.setup.binds().iter().flat_map(|binds| &binds.notes) {
            gaps.add_note(note.clone());
        }
        if let Err(error) = machine.attempt((), |machine| machine.reset_container()) {
            gaps.add_fatal(format!("the restart of {name} was not simulated: {error}"));
        }
        if let Err(error) = machine.attempt((), |machine| machine.reuse_process_ids()) {
            gaps.add_note(format!("{name} got new PIDs when it restarted, unlike in Docker: {error}"));
        }
        Ok(())
    }

    /// Sets a service's breakpoints, and makes a main process stand in for its container's PID 1. Only services outside
    /// containers may daemonize.
    pub(crate) fn after_launch(&self, node: u32, service: usize, program: &mut NodeProgram) {
        let Some(program) = program.simulated() else { return };
        let allows_stalls = self.hardware.rules.machines.stalls_at_functions;
        program.ask((self.coverage.is_some(), allows_stalls), |program| {
            program.set_breakpoints(self.coverage.clone(), allows_stalls);
        });
        let is_container = self.cluster.role(node).container.is_some();
        program.allow_background(!is_container);
        if is_container
            && service == 0
            && let Some(error) = program.ask((), |program| Some(program.become_main().err()?.to_string()))
        {
            let name = self.cluster.name(node);
            self.programs.gaps.add_fatal(format!("/proc/1 of {name} was not simulated: {error}"));
        }
    }
}
