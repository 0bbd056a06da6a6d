//! The operations of an object store that an upload needs.

/// The immediate children of a key prefix: directory names, then object names with their sizes in bytes.
pub(super) type Listing = (Vec<String>, Vec<(String, u64)>);

/// The object store operations needed to mirror a soak. Keys are relative to the store's URL, and errors are strings.
pub(super) trait Objects: std::fmt::Debug {
    /// Lists the immediate children of a key prefix.
    fn list(&self, key: &str) -> Result<Listing, String>;
    /// Reads the object with this key.
    fn get(&self, key: &str) -> Result<Vec<u8>, String>;
    /// Writes an object, and replaces an existing one with the same key.
    fn put(&self, key: &str, bytes: Vec<u8>) -> Result<(), String>;
}
