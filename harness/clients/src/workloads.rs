//! The workloads that clients can run, and the functions that each one needs.

/// Each workload's name and the client functions it requires.
pub const SERVED_WORKLOADS: [(&str, &[&str]); 7] = [
    ("register", &["read", "write"]),
    ("append", &["append", "read_list"]),
    ("transactions", &["txn"]),
    ("bank", &["transfer", "read_balances"]),
    ("set", &["add", "read_set"]),
    ("counter", &["increment", "read_counter"]),
    ("log", &["send", "poll"]),
];

/// The workloads that need a client program.
pub const OF_PROGRAMS: [&str; 4] = ["versions", "watch", "lease", "queue"];
/// The name and required functions of the convergence workload, which every client type supports.
pub const CONVERGENCE: (&str, &[&str]) = ("convergence", &["read", "write"]);
