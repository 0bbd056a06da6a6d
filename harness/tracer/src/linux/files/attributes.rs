//! The extended attributes of a file.

use std::ffi::CString;
use std::io;
use std::path::Path;

use crate::linux::machine::steps::text;

/// The longest list of names, and the longest value: `XATTR_SIZE_MAX` of Linux.
const BYTES_MAX: usize = 1 << 16;

/// The names and the values of the attributes that a file has.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attributes(Vec<(CString, Vec<u8>)>);

impl Attributes {
    /// Reads the attributes that programs and overlays can set. A file that cannot be read has none.
    pub(crate) fn read(path: &Path) -> Self {
        let path = text(path);
        // SAFETY: the path ends with a zero. Without a buffer, the call only returns a length.
        if unsafe { libc::llistxattr(path.as_ptr(), std::ptr::null_mut(), 0) } <= 0 {
            return Self::default();
        }
        // SAFETY: the path ends with a zero, and the buffer has this length.
        let names =
            filled(|room| unsafe { libc::llistxattr(path.as_ptr(), room.as_mut_ptr().cast(), room.len()) });
        let attribute = |name: &[u8]| {
            let name = CString::new(name).expect("a zero ends each name");
            // SAFETY: both texts end with zeros, and the buffer has this length.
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
            // SAFETY: both texts end with zeros, and the value has this length.
            if unsafe { libc::lsetxattr(path.as_ptr(), name.as_ptr(), value.as_ptr().cast(), value.len(), 0) }
                != 0
            {
                return Err(io::Error::last_os_error());
            }
        }
        Ok(())
    }
}

/// Returns the bytes that a call writes into a buffer; none if it fails.
fn filled(call: impl FnOnce(&mut [u8]) -> isize) -> Vec<u8> {
    let mut bytes = vec![0; BYTES_MAX];
    let count = call(&mut bytes);
    bytes[..count.try_into().unwrap_or(0)].to_vec()
}
