//! Compares the model of a power loss with a real ext4, whose states `ext4.py` collects.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use squall_durability::{Rules, Tearing};

use super::memory::{Disk, Files};
use crate::common::command::directory;
use crate::common::needs::{has_program, skip};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/faults/durability/ext4.py");
/// The exit code with which the script says that it cannot mount.
const CANNOT_MOUNT: i32 = 3;
const CANNOT_COMPARE: &str = "cannot mount an ext4 on a loop device, which needs root; nothing was compared";
/// The number of power losses after which a state counts as impossible.
const LOSSES_MAX: usize = 200_000;

/// Parses files like `a=x*4096y*100 b=`.
fn parsed(state: &str) -> Files {
    let file = |text: &str| {
        let (name, runs) = text.split_once('=').expect("a name");
        let (mut content, mut parts) = (Vec::new(), runs.split('*'));
        let mut letter = parts.next().unwrap_or_default();
        for part in parts {
            let (count, next) = part.split_at(part.find(|c: char| !c.is_ascii_digit()).unwrap_or(part.len()));
            content.extend(letter.replace('_', "\0").repeat(count.parse().expect("a count")).as_bytes());
            letter = next;
        }
        (name.to_owned(), content)
    };
    state.split_whitespace().map(file).collect()
}

/// Returns true if some random choices of a power loss leave `files`. Tries them all, in the order of an odometer.
fn is_possible(disk: &Disk, files: &Files) -> bool {
    [Tearing::None, Tearing::Sectors].into_iter().any(|tearing| {
        // Each choice of the latest power loss, with its bound.
        let mut choices: Vec<(u64, u64)> = Vec::new();
        for _ in 0..LOSSES_MAX {
            let mut made = 0;
            let survivors = disk.survivors(tearing, &mut |bound| {
                if made == choices.len() {
                    choices.push((0, bound));
                }
                made += 1;
                choices[made - 1].0
            });
            if survivors == *files {
                return true;
            }
            let Some(last) = choices.iter().rposition(|(choice, bound)| choice + 1 < *bound) else { break };
            choices.truncate(last + 1);
            choices[last].0 += 1;
        }
        false
    })
}

#[test]
#[ignore = "slow: .ci/long ext4"]
fn every_state_of_a_real_ext4_is_possible_in_the_model() {
    if !["python3", "mkfs.ext4", "unshare"].into_iter().all(has_program) {
        return;
    }
    if !Command::new("unshare").args(["--mount", "true"]).status().expect("it runs").success() {
        return skip(CANNOT_COMPARE);
    }
    let directory = directory();
    let mut script = Command::new("unshare");
    script.args(["--mount", "python3", SCRIPT]).arg(directory.path()).stdout(Stdio::piped());
    let mut script = script.spawn().expect("it starts");
    let (mut states, mut impossible) = (0, Vec::new());
    for line in BufReader::new(script.stdout.take().expect("a pipe")).lines() {
        let line = line.expect("text");
        let (history, state) = line.split_once('\t').expect("two columns");
        states += 1;
        if !is_possible(&Disk::after(history, Rules::Ext4), &parsed(state)) {
            impossible.push(line);
        }
    }
    let status = script.wait().expect("it ends");
    if status.code() == Some(CANNOT_MOUNT) && states == 0 {
        return skip(CANNOT_COMPARE);
    }
    assert!(status.success(), "ext4.py failed: {status}");
    println!("the kernel showed {states} states");
    assert!(impossible.is_empty(), "the model lacks {} states:\n{}", impossible.len(), impossible.join("\n"));
    assert!(states > 0, "the kernel showed no state");
}
