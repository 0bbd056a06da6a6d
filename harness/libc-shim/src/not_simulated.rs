//! The error returned when time and randomness cannot be simulated, so that runs are not reproducible.

/// The reason why runs are not reproducible in this program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotSimulated {
    /// The crate does nothing on this platform.
    #[error("system clocks and random numbers are simulated on Linux only (x86-64, aarch64)")]
    Platform,
    /// The program calls the original libc function instead of its replacement.
    #[error(
        "the program calls libc's {function} instead of Squall's: link glibc as a shared library (no \
         `+crt-static`), and link squall-libc-shim into the executable, not into a dynamically loaded \
         library"
    )]
    Linking {
        /// The name of the function.
        function: &'static str,
    },
}
