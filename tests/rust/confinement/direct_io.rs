//! `O_DIRECT` requires whole sectors, as on ext4.

use std::fs::File;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::time::Duration;

use rustix::fs::OFlags;
use squall::prelude::*;

use super::{servers, shown};

const INVALID: Result<usize, ErrorKind> = Err(ErrorKind::InvalidInput);

fn result(transfer: io::Result<usize>) -> Result<usize, ErrorKind> {
    transfer.map_err(|error| error.kind())
}

fn transfer_directly() -> io::Result<()> {
    let mut options = File::options();
    options.create(true).read(true).write(true).custom_flags(OFlags::DIRECT.bits().cast_signed());
    let (mut file, mut bytes) = (options.open("pages")?, [7; 1_024]);
    for (offset, length, expected) in [(3, 100, INVALID), (0, 100, INVALID), (3, 512, INVALID), (3, 0, Ok(0))]
    {
        assert_eq!(result(file.write_at(&bytes[..length], offset)), expected, "{length} bytes at {offset}");
    }
    assert_eq!(result(file.write_vectored(&[IoSlice::new(&bytes[..256]); 2])), INVALID);
    assert_eq!(file.metadata()?.len(), 0);
    assert_eq!(result(file.write_vectored(&[IoSlice::new(&bytes[..512]); 2])), Ok(1_024));
    assert_eq!(result(file.read_at(&mut bytes[..512], 3)), INVALID);
    assert_eq!(result(file.read_at(&mut bytes[..100], 512)), INVALID);

    // The last sector may be incomplete.
    file.set_len(1_030)?;
    assert_eq!([result(file.read(&mut bytes)), result(file.read(&mut bytes))], [Ok(6), Ok(0)]);
    assert_eq!(result(file.write(&bytes)), INVALID);
    assert_eq!(result(options.append(true).open("pages")?.write(&bytes)), INVALID);
    assert_eq!(result(File::options().append(true).open("pages")?.write(&bytes[..100])), Ok(100));
    Ok(())
}

#[test]
fn a_direct_transfer_must_be_aligned() {
    let trial = servers(1, async |context: NodeContext| {
        transfer_directly()?;
        Ok(context.show("finished", true))
    });
    assert_eq!(shown(&trial.duration(Duration::from_secs(1)).run()), ["finished = true"]);
}
