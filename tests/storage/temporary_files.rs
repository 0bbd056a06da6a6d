//! Tests that no way of ending a command leaves the temporary directories of its programs behind.

use std::fs;

use crate::common::command::{directory, squall, stderr};
use crate::common::signals::signalled;

/// A node that announces its start and never answers, in a run of ten minutes.
const ENDLESS: &str = "--real-time --workload echo --nodes 1 --nemesis none --duration 600s -- sh node.sh";

#[test]
#[ignore = "slow: .ci/run"]
fn temporary_directories_end_with_their_command_or_with_the_next_one() {
    let (project, temporary) = (directory(), directory());
    let started = project.path().join("started");
    fs::write(project.path().join("node.sh"), format!("touch {}; sleep 1000", started.display()))
        .expect("written");
    let left = || fs::read_dir(temporary.path()).expect("a directory").count();
    let end = |arguments: &str, signal| {
        let _ = fs::remove_file(&started);
        let mut command = squall(project.path(), &format!("{arguments} {ENDLESS}"));
        signalled(command.env("TMPDIR", temporary.path()), signal, || started.exists())
    };
    for (command, signal, code) in
        [("run", "TERM", 143), ("soak", "INT", 130), ("soak --guided", "TERM", 143)]
    {
        let output = end(command, signal);
        assert_eq!((output.status.code(), left()), (Some(code), 0), "{command}: {}", stderr(&output));
    }
    end("run", "KILL");
    assert_eq!(left(), 1);
    // The directory of another tool has no mark.
    fs::create_dir(temporary.path().join("squall-mine")).expect("made");
    end("run", "TERM");
    assert!(left() == 1 && temporary.path().join("squall-mine").exists());
}
