//! Cases for file times, permissions, locks and paths.

use std::fs::{self, File, FileTimes, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use super::{error_of, ms};

fn modified(path: &Path) -> io::Result<SystemTime> {
    path.metadata()?.modified()
}

pub(super) fn writes_and_new_names_update_times(directory: &Path) -> io::Result<()> {
    let [old, new, renamed] = ["old", "new", "renamed"].map(|name| directory.join(name));
    fs::write(&old, "x")?;
    let (first, between) = (modified(&old)?, SystemTime::now());
    thread::sleep(ms(30));
    fs::write(&new, "x")?;
    assert!(first <= between && between < modified(&new)? && modified(&new)? <= SystemTime::now());
    assert!(modified(directory)? > between);
    fs::rename(&old, &renamed)?;
    assert_eq!(modified(&renamed)?, first);
    File::create(&renamed)?;
    Ok(assert!(modified(&renamed)? > between))
}

pub(super) fn the_modification_time_can_be_set(directory: &Path) -> io::Result<()> {
    File::create(directory.join("file"))?.set_modified(UNIX_EPOCH + ms(1_234))?;
    Ok(assert_eq!(modified(&directory.join("file"))?, UNIX_EPOCH + ms(1_234)))
}

pub(super) fn the_access_time_is_separate(directory: &Path) -> io::Result<()> {
    let file = File::create(directory.join("file"))?;
    let (early, late) = (UNIX_EPOCH + ms(1_234), UNIX_EPOCH + ms(5_678));
    file.set_modified(early)?;
    file.set_times(FileTimes::new().set_accessed(late))?;
    Ok(assert_eq!((file.metadata()?.modified()?, file.metadata()?.accessed()?), (early, late)))
}

pub(super) fn permissions_are_stored(directory: &Path) -> io::Result<()> {
    let [key, copy, private, socket] = ["key", "copy", "private", "socket"].map(|name| directory.join(name));
    File::options().write(true).create_new(true).mode(0o600).open(&key)?;
    fs::DirBuilder::new().mode(0o700).create(&private)?;
    assert_eq!([key.metadata()?.mode() & 0o777, private.metadata()?.mode() & 0o777], [0o600, 0o700]);
    fs::set_permissions(&key, Permissions::from_mode(0o400))?;
    fs::copy(&key, &copy)?;
    assert!(copy.metadata()?.permissions().readonly());
    std::os::unix::net::UnixListener::bind(&socket)?;
    Ok(assert!(socket.metadata()?.file_type().is_socket()))
}

pub(super) fn locks_exclude_other_handles(directory: &Path) -> io::Result<()> {
    let path = directory.join("lock");
    let (first, second) = (File::create(&path)?, File::open(&path)?);
    first.lock_shared()?;
    second.lock_shared()?;
    second.unlock()?;
    first.try_clone()?.lock()?;
    assert_eq!(error_of(second.try_lock_shared()), Some(ErrorKind::WouldBlock));
    thread::spawn(move || {
        thread::sleep(ms(10));
        first.set_len(1)
    });
    second.lock()?;
    Ok(assert_eq!(second.metadata()?.len(), 1))
}

pub(super) fn paths_fail_with_the_usual_errors(directory: &Path) -> io::Result<()> {
    fs::write(directory.join("file"), "x")?;
    assert_eq!(error_of(directory.join("file/").metadata()), Some(ErrorKind::NotADirectory));
    assert_eq!(error_of(fs::write(directory.join("x".repeat(256)), "")), Some(ErrorKind::InvalidFilename));
    assert_eq!(error_of(fs::read(directory)), Some(ErrorKind::IsADirectory));
    let file = File::open(directory.join("file"))?;
    assert_eq!(rustix::fs::seek(&file, rustix::fs::SeekFrom::Hole(0))?, 1);
    // The listing includes `.` and `..`.
    Ok(assert_eq!(rustix::fs::Dir::new(File::open(directory)?)?.count(), 3))
}
