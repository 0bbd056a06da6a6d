//! Arithmetic on simulated times.

use squall_model::node::Micros;

pub(super) trait SimulatedTime {
    fn plus(self, duration: Micros) -> Micros;

    /// Returns the time that has passed since `earlier`.
    fn since(self, earlier: Micros) -> Micros;

    fn as_millis(&self) -> u64;
}

impl SimulatedTime for Micros {
    fn plus(self, duration: Micros) -> Micros {
        Micros(self.0 + duration.0)
    }

    fn since(self, earlier: Micros) -> Micros {
        assert!(earlier <= self, "simulated time never goes back");
        Micros(self.0 - earlier.0)
    }

    fn as_millis(&self) -> u64 {
        self.0 / 1_000
    }
}
