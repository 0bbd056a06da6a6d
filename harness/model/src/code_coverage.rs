//! The functions and source lines of unmodified servers that have run, as plain data.
//!
//! The tracer measures them, and the pipeline stores, merges and reports them.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

/// The code coverage of the executables that have listened on a socket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeCoverage {
    /// The executables that were measured.
    pub executables: Vec<CoveredExecutable>,
    /// The file names of the other executables, each with the reason why it was not measured.
    pub unmeasured: BTreeMap<String, CoverageObstacle>,
}

/// The code coverage of one executable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoveredExecutable {
    /// The file name, without its directory.
    pub name: String,
    /// A hash of the machine code and its names and lines. Executables with the same id list the same code.
    pub id: String,
    /// The source files, sorted by path.
    pub files: Vec<CoveredFile>,
}

/// The code coverage of one source file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoveredFile {
    /// The path that the compiler recorded. An executable without line information has one file, without a path.
    pub path: Option<String>,
    /// The functions, in the order of their addresses.
    pub functions: Vec<CoveredFunction>,
    /// The lines that have machine code, each mapped to true if it has run.
    pub lines: BTreeMap<u32, bool>,
}

/// A function, including all instances of a generic function.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoveredFunction {
    /// The demangled name.
    pub name: String,
    /// The line on which the function begins, if it is known.
    pub line: Option<u32>,
    /// The size of the machine code.
    pub bytes: u64,
    /// True if the function was called. With line information, inlined calls count too.
    pub has_run: bool,
}

/// Why an executable has no code coverage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CoverageObstacle {
    /// It is an interpreter or a virtual machine, whose own functions say nothing about the server.
    Runtime,
    /// It has no function names.
    NoSymbols,
    /// It verifies a checksum of its own code.
    ChecksItself,
    /// The kernel refused to change its code.
    Unwritable,
    /// A run with breakpoints differed from the same run without them.
    ChangedRun,
}
