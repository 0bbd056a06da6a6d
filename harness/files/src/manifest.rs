//! Replaces a whole directory, if its manifest shows that Squall wrote everything in it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::kind::FileKind;
use crate::staged::Staged;
use crate::{checksum, write_new};

/// The file that lists the other entries of a directory, each with its checksum.
const MANIFEST: &str = ".squall-files";

/// Calls `visit` with the path and the manifest's line of each entry below `top`. It follows no link.
fn walk(top: &Path, mut visit: impl FnMut(&Path, String) -> io::Result<()>) -> io::Result<()> {
    let mut unread = vec![top.to_owned()];
    while let Some(directory) = unread.pop() {
        for entry in fs::read_dir(directory)? {
            let (entry, kind) = entry.and_then(|entry| Ok((entry.path(), entry.file_type()?)))?;
            let name = entry.strip_prefix(top).expect("it is below the directory");
            if kind.is_dir() {
                visit(&entry, format!("directory {name:?}"))?;
                unread.push(entry);
            } else if !kind.is_file() {
                visit(&entry, format!("link {name:?}"))?;
            } else if name != Path::new(MANIFEST) {
                visit(&entry, format!("{} {name:?}", checksum(&fs::read(&entry)?)))?;
            }
        }
    }
    Ok(())
}

/// Checks that [`publish_directory`] would lose nothing but what an earlier call of it has published.
///
/// # Errors
///
/// Returns an error if `path` holds anything else, or cannot be read.
pub fn check_directory(path: &Path) -> io::Result<()> {
    // A trailing slash would make the kernel follow a link.
    let path: PathBuf = path.components().collect();
    match fs::symlink_metadata(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Ok(found) if found.is_dir() && fs::read_dir(&path)?.next().is_none() => return Ok(()),
        Ok(found) if found.is_dir() && path.join(MANIFEST).is_file() => {}
        Ok(_) => return Err(io::Error::other("it exists, and is not the result of an earlier merge")),
        Err(error) => return Err(error),
    }
    let manifest = fs::read_to_string(path.join(MANIFEST))?;
    let lines: std::collections::BTreeSet<&str> = manifest.lines().collect();
    walk(&path, |entry, line| {
        // `squall report` may have written a page again.
        if lines.contains(&*line)
            || fs::symlink_metadata(entry)?.is_file() && FileKind::Page.is_kind_of(entry)?
        {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "{} was added or changed after the merge that wrote it",
            entry.display()
        )))
    })
}

/// Gives a staged directory a manifest and its final name, atomically if the file system supports that.
///
/// # Errors
///
/// Returns an error, and leaves an existing directory as it is, if [`check_directory`] fails or a write does.
pub fn publish_directory(staged: Staged, target: &Path) -> io::Result<()> {
    let mut manifest = String::new();
    walk(&staged.path(), |_, line| {
        manifest.extend([&line, "\n"]);
        Ok(())
    })?;
    write_new(&staged.path().join(MANIFEST), manifest.as_bytes())?;
    check_directory(target)?;
    if !target.exists() {
        return staged.publish(target);
    }
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        // The exchange leaves the old directory in the hidden one, which is deleted on drop.
        if renameat_with(CWD, staged.path(), CWD, target, RenameFlags::EXCHANGE).is_ok() {
            return Ok(());
        }
    }
    let old = Staged::beside(target)?;
    fs::rename(target, old.path())?;
    staged.publish(target).inspect_err(|_| drop(old.publish(target)))
}
