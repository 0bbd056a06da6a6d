//! Reads and writes extended file attributes.

use std::ffi::CString;
use std::io;
use std::path::Path;

use crate::linux::machine::steps::text;

/// The maximum size of an attribute name list or value (Linux's `XATTR_SIZE_MAX`).
const BYTES_MAX: usize = 1 << 16;

/// A file's extended attributes, as name-value pairs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attributes(Vec<(CString, Vec<u8>)>);

impl Attributes {
    /// Reads the attributes that programs and overlayfs can set. Returns an empty list for an unreadable file.
    pub(crate) fn read(path: &Path) -> Self {
        let path = text(path);
        // SAFETY: the path is NUL-terminated. With a null buffer, the call only returns a length.
        if unsafe { libc::llistxattr(path.as_ptr(), std::ptr::null_mut(), 0) } <= 0 {
            return Self::default();
        }
        // SAFETY: the path is NUL-terminated, and the length matches the buffer.
        let names =
            filled(|room| unsafe { libc::llistxattr(path.as_ptr(), room.as_mut_ptr().cast(), room.len()) });
        let attribute = |name: &[u8]| {
            let name = CString::new(name).expect("names are split at NUL bytes");
            // SAFETY: both strings are NUL-terminated, and the length matches the buffer.
            let value = filled(|room| unsafe {
                libc::lgetxattr(path.as_ptr(), name.as_ptr(), room.as_mut_ptr().cast(), room.len())
            });
            (name, value)
        };
        Self(
            names.split(|byte| *byte == 0).filter(|name| name.starts_with(b"user.")).map(attribute).collect(),
        )
    }

    pub(crate) fn write(&self, path: &Path) -> io::Result<()> {
        let path = text(path);
        for (name, value) in &self.0 {
            // SAFETY: both strings are NUL-terminated, and the length matches the value.
            if unsafe { libc::lsetxattr(path.as_ptr(), name.as_ptr(), value.as_ptr().cast(), value.len(), 0) }
                != 0
            {
                return Err(io::Error::last_os_error());
            }
        }
        Ok(())
    }
}

/// Runs `call` on a scratch buffer and returns the bytes it wrote, or an empty vector on failure.
fn filled(call: impl FnOnce(&mut [u8]) -> isize) -> Vec<u8> {
    let mut bytes = vec![0; BYTES_MAX];
    let count = call(&mut bytes);
    bytes[..count.try_into().unwrap_or(0)].to_vec()
}
