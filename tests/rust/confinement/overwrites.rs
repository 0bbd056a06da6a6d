//! An overwritten page may survive a power loss that discards an earlier extension of its file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use squall::checker::Verdict;
use squall::prelude::*;

use super::servers;

/// Extends a file again and again, and stores its size in its first page.
fn grow(syncs_size_first: bool) -> io::Result<()> {
    let file = File::options().create(true).truncate(false).read(true).write(true).open("space")?;
    let (mut header, mut size) = ([0; 8], file.metadata()?.len());
    if size > 0 {
        file.read_exact_at(&mut header, 0)?;
    }
    assert!(u64::from_le_bytes(header) <= size, "the file is shorter than its header says");
    for _ in 0..200 {
        size += 4_096;
        file.set_len(size)?;
        if syncs_size_first {
            file.sync_all()?;
        }
        file.write_all_at(&size.to_le_bytes(), 0)?;
        file.sync_all()?;
    }
    Ok(())
}

#[test]
fn a_header_must_wait_for_the_size_that_it_names() {
    let is_found = |syncs_size_first: bool| {
        (0..12).any(|seed| {
            let trial = servers(1, async move |_: NodeContext| Ok(grow(syncs_size_first)?));
            let trial = trial.plan_text("at 50ms: crash n1 losing unsynced for 10ms");
            trial.seeds(seed..seed + 1).run().verdict == Verdict::Invalid
        })
    };
    assert!(is_found(false) && !is_found(true));
}
