//! Mirrors soaks to an object store such as S3.
//!
//! The mirror is updated as the soak runs: new seed records in numbered parts, complete failures, and `summary.json`
//! last. As in a local directory, that file marks the soak as finished. Parts are only added, never modified, and
//! duplicate records count once, so an upload can be interrupted at any time. If the local directory is lost, another
//! machine can resume from the mirror. The soak still works in a local directory, because object stores cannot append,
//! rename or lock.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::Hasher;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use siphasher::sip::SipHasher13;
use squall_files::results::{
    StoreError, below, create_directory, file_name, files_below, publish, read_below, stage, write_new,
};
use squall_pipeline::store::host_file::HOST;
use squall_pipeline::store::run_directory::record_text;

use super::objects::{Listing, Objects};
use super::remote_error::RemoteError;
use super::soak_directory::{CONFIG, LINES, SUMMARY, USAGE, can_resume, read_failures};

/// The key prefix under which the parts of `seeds.jsonl` are stored.
const PARTS: &str = "lines";
/// The maximum size of one part of `seeds.jsonl`, in bytes. It exceeds the maximum line length.
const PART_BYTES_MAX: u64 = 16 << 20;
/// The maximum number of `seeds.jsonl` parts per soak.
const PARTS_MAX: usize = 999_999;
/// The maximum directory depth when copying a soak.
const DEPTH_MAX: usize = 6;

/// An object store location that holds mirrored soaks, such as `s3://bucket/prefix`.
#[derive(Debug)]
pub struct RemoteStore {
    address: String,
    objects: Box<dyn Objects>,
}

impl RemoteStore {
    /// Opens the store at a URL without sending any requests.
    ///
    /// # Errors
    ///
    /// Returns an error if the URL is invalid, an environment variable is missing, or this build has no object store
    /// support.
    pub fn open(address: &str) -> Result<Self, RemoteError> {
        #[cfg(feature = "object-store")]
        let objects = super::object_store_client::connect(address)
            .map_err(|message| RemoteError::Address { address: address.to_owned(), message })?;
        #[cfg(not(feature = "object-store"))]
        let objects = Err(RemoteError::NotBuiltIn { address: address.to_owned() })?;
        Ok(Self { address: address.trim_end_matches('/').to_owned(), objects })
    }

    /// Returns the names of the soaks under the store's URL, or one empty name if the URL points directly at a soak.
    ///
    /// # Errors
    ///
    /// Returns an error if a request fails.
    pub fn soaks(&self) -> Result<Vec<String>, RemoteError> {
        let (directories, objects) = self.list("")?;
        if objects.iter().any(|(name, _)| name == CONFIG) {
            return Ok(vec![String::new()]);
        }
        Ok(directories.into_iter().filter(|name| name.starts_with("soak-")).collect())
    }

    /// Returns the newest unfinished soak with this configuration.
    ///
    /// # Errors
    ///
    /// Returns an error if a request fails.
    pub fn unfinished(&self, config: &str) -> Result<Option<String>, RemoteError> {
        let mut names = self.soaks()?;
        names.retain(|name| name.ends_with(&digest(config)));
        for name in names.into_iter().rev() {
            let (_, objects) = self.list(&name)?;
            let has_ended = objects.iter().any(|(name, _)| name == SUMMARY)
                && !can_resume(&self.get(&join(&name, SUMMARY))?);
            if !has_ended && self.get(&join(&name, CONFIG))? == config.as_bytes() {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Downloads a soak into a new directory below `parent` and returns that directory.
    ///
    /// # Errors
    ///
    /// Returns an error if a request fails or the directory cannot be written.
    pub fn download(&self, name: &str, parent: &Path) -> Result<PathBuf, RemoteError> {
        let path = self.address.split_once("://").map_or("", |(_, path)| path);
        let last = path.split('/').skip(1).filter(|part| !part.is_empty()).last();
        let directory = below(parent, if name.is_empty() { last.unwrap_or("soak") } else { name })?;
        let unfinished = stage(&directory)?;
        self.download_directory(name, &unfinished.path(), DEPTH_MAX)?;
        let parts = join(name, PARTS);
        let mut lines = Vec::new();
        for (part, _) in self.list(&parts)?.1 {
            lines.extend(self.get(&join(&parts, &part))?);
        }
        write_new(&unfinished.path().join(LINES), &lines)?;
        publish(unfinished, &directory)?;
        Ok(directory)
    }

    fn download_directory(&self, from: &str, to: &Path, depth_max: usize) -> Result<(), RemoteError> {
        let (directories, objects) = self.list(from)?;
        for (name, _) in objects {
            write_new(&below(to, &name)?, &self.get(&join(from, &name))?)?;
        }
        for name in directories.iter().filter(|name| *name != PARTS && depth_max > 0) {
            let directory = below(to, name)?;
            create_directory(&directory)?;
            self.download_directory(&join(from, name), &directory, depth_max - 1)?;
        }
        Ok(())
    }

    /// Starts or resumes uploading a soak directory.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be read or a request fails.
    pub fn upload(self, directory: &Path) -> Result<SoakUpload, RemoteError> {
        let config_path = directory.join(CONFIG);
        let config = fs::read_to_string(&config_path).map_err(StoreError::refused("read", &config_path))?;
        let (name, digest) = (file_name(directory), digest(&config));
        let soak = if name.ends_with(&digest) { name.into_owned() } else { format!("{name}-{digest}") };
        let parts = self.list(&join(&soak, PARTS))?.1;
        self.put(&join(&soak, CONFIG), config.into_bytes())?;
        Ok(SoakUpload {
            directory: directory.to_owned(),
            parts: parts.len(),
            bytes: parts.iter().map(|(_, bytes)| bytes).sum(),
            failures: BTreeMap::new(),
            records: BTreeMap::new(),
            soak,
            store: self,
        })
    }

    fn list(&self, key: &str) -> Result<Listing, RemoteError> {
        self.objects.list(key).map_err(|message| self.refused("list", key, message))
    }

    fn get(&self, key: &str) -> Result<Vec<u8>, RemoteError> {
        self.objects.get(key).map_err(|message| self.refused("read", key, message))
    }

    fn put(&self, key: &str, bytes: Vec<u8>) -> Result<(), RemoteError> {
        self.objects.put(key, bytes).map_err(|message| self.refused("write", key, message))
    }

    fn refused(&self, action: &'static str, key: &str, message: String) -> RemoteError {
        RemoteError::Refused { action, place: join(&self.address, key), message }
    }
}

/// The incremental upload of a running soak.
#[derive(Debug)]
pub struct SoakUpload {
    store: RemoteStore,
    /// The soak's name in the object store.
    soak: String,
    directory: PathBuf,
    /// The number of `seeds.jsonl` chunks uploaded so far.
    parts: usize,
    /// The total size of the uploaded chunks, in bytes.
    bytes: u64,
    /// The uploaded failures, with their records, which change while a failure is diagnosed.
    failures: BTreeMap<PathBuf, String>,
    /// The uploaded contents of the files that change while the soak runs.
    records: BTreeMap<&'static str, Vec<u8>>,
}

impl SoakUpload {
    /// Uploads the seed records and failures added since the last call.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be read or a request fails. The next call resumes from that point.
    pub fn update(&mut self) -> Result<(), RemoteError> {
        while let Some(part) = self.next_part()? {
            assert!(self.parts < PARTS_MAX, "the copy of a soak has few parts");
            // The record of the host is read after the lines and uploaded before them, so it always covers them.
            self.update_record(HOST)?;
            self.update_record(USAGE)?;
            let key = join(&self.soak, &format!("{PARTS}/{:06}.jsonl", self.parts + 1));
            let bytes = part.len() as u64;
            self.store.put(&key, part)?;
            self.parts += 1;
            self.bytes += bytes;
        }
        for (failure, record) in read_failures(&self.directory)? {
            let record = record_text(&record);
            if self.failures.get(&failure) != Some(&record) {
                self.upload_directory(&failure)?;
                self.failures.insert(failure, record);
            }
        }
        Ok(())
    }

    /// Uploads a file of the soak if it exists and has changed.
    fn update_record(&mut self, name: &'static str) -> Result<(), RemoteError> {
        if below(&self.directory, name)?.exists() {
            let bytes = read_below(&self.directory, name)?;
            if self.records.get(name) != Some(&bytes) {
                self.store.put(&join(&self.soak, name), bytes.clone())?;
                self.records.insert(name, bytes);
            }
        }
        Ok(())
    }

    /// Reads the next chunk of complete lines to upload, up to the chunk size limit. Returns `None` if there are no new
    /// lines.
    fn next_part(&mut self) -> Result<Option<Vec<u8>>, RemoteError> {
        let path = self.directory.join(LINES);
        let refused = || StoreError::refused("read", &path);
        let mut lines = File::open(&path).map_err(refused())?;
        if lines.metadata().map_err(refused())?.len() < self.bytes {
            // The local file lost lines that were already uploaded. Those seeds will rerun, so upload the whole file
            // again.
            self.bytes = 0;
        }
        lines.seek(SeekFrom::Start(self.bytes)).map_err(refused())?;
        let mut part = Vec::new();
        lines.take(PART_BYTES_MAX).read_to_end(&mut part).map_err(refused())?;
        part.truncate(part.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
        Ok(Some(part).filter(|part| !part.is_empty()))
    }

    /// Uploads all remaining files, ending with the summary if the soak has finished. Returns the URL of the mirror.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be read or a request fails.
    pub fn finish(mut self) -> Result<String, RemoteError> {
        self.update()?;
        // The failures are uploaded again, because some have been shrunk since.
        self.upload_directory(&self.directory)?;
        let path = self.directory.join(SUMMARY);
        if path.exists() {
            let summary = fs::read(&path).map_err(StoreError::refused("read", &path))?;
            self.store.put(&join(&self.soak, SUMMARY), summary)?;
        }
        Ok(join(&self.store.address, &self.soak))
    }

    /// Uploads the files in one of the soak's directories, except for `seeds.jsonl` and the summary.
    fn upload_directory(&self, directory: &Path) -> Result<(), RemoteError> {
        for path in files_below(directory, DEPTH_MAX)? {
            let below = path.strip_prefix(&self.directory).expect("the file is in the directory of the soak");
            if [LINES, SUMMARY].map(Path::new).contains(&below) {
                continue;
            }
            let key = below.iter().fold(self.soak.clone(), |key, part| join(&key, &part.to_string_lossy()));
            self.store.put(&key, fs::read(&path).map_err(StoreError::refused("read", &path))?)?;
        }
        Ok(())
    }
}

/// Joins two parts of a key with a slash, unless one of them is empty.
fn join(key: &str, name: &str) -> String {
    if key.is_empty() || name.is_empty() { format!("{key}{name}") } else { format!("{key}/{name}") }
}

/// Hashes a configuration. The hash is the name suffix of every mirrored soak with that configuration.
fn digest(config: &str) -> String {
    let mut hasher = SipHasher13::new_with_keys(0, 1);
    hasher.write(config.as_bytes());
    format!("{:016x}", hasher.finish())
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests prepare their own files")]
mod tests {
    use std::collections::BTreeSet;

    use std::cell::RefCell;
    use std::rc::Rc;

    use super::*;
    use crate::store::SoakPages;
    use crate::store::SoakStore;
    use squall_files::results::Store;

    /// An in-memory object store.
    type Memory = Rc<RefCell<BTreeMap<String, Vec<u8>>>>;

    impl Objects for Memory {
        fn list(&self, key: &str) -> Result<Listing, String> {
            let (mut directories, mut objects) = (BTreeSet::new(), Vec::new());
            let prefix = if key.is_empty() { String::new() } else { format!("{key}/") };
            for (key, bytes) in self.borrow().iter() {
                match key.strip_prefix(&prefix).map(|rest| rest.split_once('/').ok_or(rest)) {
                    Some(Ok((directory, _))) => drop(directories.insert(directory.to_owned())),
                    Some(Err(name)) => objects.push((name.to_owned(), bytes.len() as u64)),
                    None => {}
                }
            }
            Ok((directories.into_iter().collect(), objects))
        }

        fn get(&self, key: &str) -> Result<Vec<u8>, String> {
            self.borrow().get(key).cloned().ok_or_else(|| "not found".to_owned())
        }

        fn put(&self, key: &str, bytes: Vec<u8>) -> Result<(), String> {
            self.borrow_mut().insert(key.to_owned(), bytes);
            Ok(())
        }
    }

    fn open(memory: &Memory) -> RemoteStore {
        RemoteStore { address: "memory://nightly/all".to_owned(), objects: Box::new(Rc::clone(memory)) }
    }

    #[test]
    fn a_soak_whose_disk_is_lost_continues_from_its_copy() {
        let memory = Memory::default();
        let (lost, kept) =
            (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
        let store = Store::open(lost.path()).expect("writable");
        let mut directory = store.begin_soak("20260712T101500Z", "config").expect("writable");
        let mut copy = open(&memory).upload(directory.path()).expect("copied");
        for number in 0..5 {
            directory.add_line(&format!("line {number}")).expect("written");
            copy.update().expect("copied");
        }
        // An incomplete line is not uploaded.
        fs::write(directory.path().join(LINES), "line 0\nline 1\nline 2\nline 3\nline 4\nli")
            .expect("written");
        copy.update().expect("copied");
        assert_eq!((copy.parts, copy.bytes), (5, 35));
        copy.finish().expect("the soak was interrupted, so it has no summary");

        assert_eq!(open(&memory).unfinished("another config").expect("listed"), None);
        let name = open(&memory).unfinished("config").expect("listed").expect("there is one");
        let fetched = open(&memory).download(&name, kept.path()).expect("fetched");
        let lines = fs::read_to_string(fetched.join(LINES)).expect("lines");
        assert_eq!(lines, "line 0\nline 1\nline 2\nline 3\nline 4\n");
        let store = Store::open(kept.path()).expect("writable");
        let mut directory = store.resume_soak("config").expect("readable").expect("it continues");
        let copy = open(&memory).upload(directory.path()).expect("copied");
        assert_eq!((copy.parts, copy.bytes), (5, 35), "uploaded parts are not uploaded again");
        directory.add_line("line 5").expect("written");
        let pages = SoakPages { summary: Some("{}".into()), others: vec![("index.html", "<html>".into())] };
        directory.finish(&pages).expect("written");
        let place = copy.finish().expect("copied");
        assert_eq!(place, format!("memory://nightly/all/{name}"));

        assert_eq!(open(&memory).unfinished("config").expect("listed"), None, "it has ended");
        assert_eq!(open(&memory).soaks().expect("listed"), [name.as_str()]);
        let again = tempfile::tempdir().expect("a directory");
        let fetched = open(&memory).download(&name, again.path()).expect("fetched");
        let read = |name: &str| fs::read_to_string(fetched.join(name)).expect("a file");
        assert_eq!(read(LINES).lines().count(), 6);
        assert_eq!([read("index.html"), read(SUMMARY), read(CONFIG)], ["<html>", "{}", "config"]);
    }
}
