//! A system call that Squall does not offer, and whether it can explain why a program has exited.

/// A system call that has failed with `ENOSYS`. Many programs only probe for it: Node.js tries io_uring at every start.
#[derive(Clone, Copy, Debug)]
pub struct AbsentCall {
    /// The name of the call, such as `io_uring_setup`.
    pub name: &'static str,
    /// True if the program has read, waited or used a socket since the call.
    pub has_carried_on: bool,
}

impl AbsentCall {
    /// Returns true if the program has exited right after the call, or its `last_output` complains about it.
    pub fn may_have_caused_exit(&self, last_output: &str) -> bool {
        let output = last_output.to_lowercase();
        let facility = self.name.rsplit_once('_').map_or(self.name, |(facility, _)| facility);
        !self.has_carried_on
            || [facility, "enosys", "function not implemented"].iter().any(|word| output.contains(word))
    }
}
