//! Makes the machines' dirty data durable without an fsync: periodically, and after a durable boot.

use squall_durability::WRITEBACK_MS;

use super::Hardware;

impl Hardware {
    /// Records a successful operation. If the plan sets `durable_boot`, the first success makes all earlier writes
    /// durable.
    pub(crate) fn note_success(&self) {
        if self.rules.durable_boot && !self.tuning().is_shared {
            self.first_success.call_once(|| self.write_back_disks());
        }
    }

    fn write_back_disks(&self) {
        for (server, own) in &*self.machines() {
            if let Some(machine) = &own.machine
                && let Err(error) = machine.attempt((), |machine| machine.write_back_disk())
            {
                self.note_failed_writeback(*server, &error);
            }
        }
    }

    /// Runs the rounds of background writeback that are due. Call this before anything changes or loses the disk.
    pub(crate) fn write_back_expired(&self, server: usize) {
        let due = squall_engine::sim::elapsed().as_millis() / u128::from(WRITEBACK_MS);
        let done = std::mem::replace(&mut self.machines().entry(server).or_default().writebacks, due);
        for _ in (done..due).filter(|_| self.rules.follows_linux() && self.file_system.is_some()) {
            if let Some(machine) = self.machine(server)
                && let Err(error) = machine.attempt((), |machine| machine.write_back_expired())
            {
                self.note_failed_writeback(server, &error);
            }
        }
    }

    fn note_failed_writeback(&self, server: usize, error: &str) {
        let name = self.run.name(server as u64 + 1);
        self.run.gaps.add_fatal(format!("the disk of {name} was not written back: {error}"));
    }
}
