//! The error for a program whose runs are not reproducible.

/// The reason why runs are not reproducible in this program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotSimulated {
    /// The crate does nothing on this platform.
    #[error(
        "the clocks and random numbers of the operating system are simulated on Linux only (x86-64, aarch64)"
    )]
    Platform,
    /// The program calls a function of the C library instead of its replacement.
    #[error(
        "the program calls {function} of the C library instead of Squall's: link glibc as a shared library (no \
         `+crt-static`), and squall-libc-shim into the program, not into a library that it loads later"
    )]
    Linking {
        /// The name of the function.
        function: &'static str,
    },
}
