//! A disk's file tree in two versions: the state visible to the software, and the durable state.
//!
//! The tree can be overlaid on the real file system. A real entry is then imported on first lookup, as if it had always
//! existed. Real files are never modified.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use squall_durability::{PAGE_BYTES, Store};

use super::Inode;
use super::content::{Content, Page, index};

const ROOT: Inode = 1;
/// The maximum length of a file name, in bytes.
const NAME_BYTES_MAX: usize = 255;

/// The directories that exist on a new disk. They initially appear empty.
const FIRST_DIRECTORIES: [&str; 5] = ["/", "/tmp", "/var/lib", "/var/log", "/data"];

/// The entries of each directory, keyed by the directory's inode.
type Names = BTreeMap<Inode, BTreeMap<String, Inode>>;

/// Identifies a directory entry by its parent inode and file name.
pub(super) type EntryKey = (Inode, String);

/// An atomic change to directory entries: a removal, an addition, or both.
#[derive(Clone, Debug)]
pub(super) struct NameChange {
    pub(super) removed: Option<EntryKey>,
    pub(super) added: Option<(EntryKey, Inode)>,
}

/// A file's visible contents and its durable contents.
#[derive(Clone, Debug, Default)]
pub(super) struct File {
    pub(super) current: Content,
    pub(super) durable: Content,
    /// The path of the underlying real file, until its contents are copied.
    pub(super) real: Option<PathBuf>,
}

/// The real directory that a simulated directory overlays.
#[derive(Clone, Debug)]
struct RealDirectory {
    path: PathBuf,
    /// The names that must not be looked up in the real directory, because the simulated directory overrides them.
    settled: BTreeSet<String>,
    /// True if directory listings include the real entries.
    is_listed: bool,
}

/// The files and directories of a disk.
#[derive(Clone, Debug)]
pub(super) struct Tree {
    current: Names,
    durable: Names,
    pub(super) files: BTreeMap<Inode, File>,
    real: BTreeMap<Inode, RealDirectory>,
    /// The base directory for relative paths.
    pub(super) working_directory: String,
    /// True while lookups fall through to the real file system.
    pub(super) sees_real_files: bool,
    last_inode: Inode,
}

fn apply(names: &mut Names, NameChange { removed, added }: &NameChange) {
    if let Some((directory, name)) = removed {
        names.entry(*directory).or_default().remove(name);
    }
    if let Some(((directory, name), inode)) = added {
        names.entry(*directory).or_default().insert(name.clone(), *inode);
    }
}

fn parts(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|part| !part.is_empty() && *part != ".")
}

impl Tree {
    pub(super) fn new(working_directory: &str) -> Self {
        let mut tree = Self {
            current: Names::new(),
            durable: Names::new(),
            files: BTreeMap::new(),
            real: BTreeMap::new(),
            working_directory: working_directory.into(),
            sees_real_files: false,
            last_inode: 0,
        };
        tree.add_real_directory("/".into(), false);
        for path in FIRST_DIRECTORIES.into_iter().chain([working_directory]) {
            parts(path).fold(ROOT, |parent, name| {
                tree.child(parent, name).unwrap_or_else(|| {
                    let inode = tree.add_real_directory(tree.real[&parent].path.join(name), false);
                    tree.add_durable_name((parent, name.into()), inode)
                })
            });
        }
        tree
    }

    pub(super) fn add_file(&mut self, file: File) -> Inode {
        self.last_inode += 1;
        self.files.insert(self.last_inode, file);
        self.last_inode
    }

    pub(super) fn add_directory(&mut self) -> Inode {
        self.last_inode += 1;
        self.last_inode
    }

    fn add_real_directory(&mut self, path: PathBuf, is_listed: bool) -> Inode {
        let inode = self.add_directory();
        self.real.insert(inode, RealDirectory { path, settled: BTreeSet::new(), is_listed });
        inode
    }

    fn add_durable_name(&mut self, place: EntryKey, inode: Inode) -> Inode {
        let change = NameChange { removed: None, added: Some((place, inode)) };
        self.change(&change);
        self.keep_names(change);
        inode
    }

    /// Applies a directory change to the visible state, leaving the durable state unchanged.
    pub(super) fn change(&mut self, change: &NameChange) {
        apply(&mut self.current, change);
        if let Some(((directory, name), _)) = &change.added {
            self.real.get_mut(directory).map(|real| real.settled.insert(name.clone()));
        }
    }

    /// Looks up `name` in a directory and returns its inode.
    pub(super) fn child(&mut self, directory: Inode, name: &str) -> Option<Inode> {
        if let Some(inode) = self.current.get(&directory).and_then(|names| names.get(name)) {
            return Some(*inode);
        }
        if !self.sees_real_files {
            return None;
        }
        let real = self.real.get_mut(&directory)?;
        let path = real.settled.insert(name.into()).then(|| real.path.join(name))?;
        let metadata = path.metadata().ok()?;
        let inode = if metadata.is_dir() {
            self.add_real_directory(path, true)
        } else {
            let mut content = Content::default();
            content.set_len(metadata.len());
            self.add_file(File { current: content.clone(), durable: content, real: Some(path) })
        };
        Some(self.add_durable_name((directory, name.into()), inode))
    }

    /// Resolves a path, and returns the inodes and component names along it. The root has an inode but no name.
    pub(super) fn walk(&mut self, path: &str) -> io::Result<(Vec<Inode>, Vec<String>)> {
        let start = if path.starts_with('/') { String::new() } else { self.working_directory.clone() };
        let (mut inodes, mut names) = (vec![ROOT], Vec::new());
        for name in parts(&start).chain(parts(path)) {
            let directory = inodes[names.len()];
            if self.files.contains_key(&directory) {
                return Err(io::ErrorKind::NotADirectory.into());
            } else if name == ".." {
                names.pop();
                inodes.truncate(names.len() + 1);
                continue;
            }
            let missing = || format!("{path} does not exist on the simulated disk");
            let child = self.child(directory, name);
            inodes.push(child.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, missing()))?);
            names.push(name.to_owned());
        }
        if path.ends_with('/') && self.files.contains_key(&inodes[names.len()]) {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        Ok((inodes, names))
    }

    /// Resolves a path to its inode.
    pub(super) fn find(&mut self, path: &str) -> io::Result<Inode> {
        self.walk(path).map(|(inodes, names)| inodes[names.len()])
    }

    /// Returns the inode of a path's parent directory, and the path's final component.
    pub(super) fn place(&mut self, path: &str) -> io::Result<EntryKey> {
        let name = Path::new(path).file_name().and_then(|name| name.to_str());
        let name = name.ok_or(io::ErrorKind::InvalidInput)?;
        if name.len() > NAME_BYTES_MAX {
            return Err(io::ErrorKind::InvalidFilename.into());
        }
        let directory = self.find(Path::new(path).parent().and_then(Path::to_str).unwrap_or("/"))?;
        if self.files.contains_key(&directory) {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        Ok((directory, name.into()))
    }

    /// Returns a directory's entries, sorted by name.
    pub(super) fn list(&mut self, directory: Inode) -> io::Result<Vec<(String, Inode)>> {
        if self.files.contains_key(&directory) {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        if let Some(real) = self.real.get(&directory).filter(|real| real.is_listed && self.sees_real_files) {
            let entries = real.path.read_dir().into_iter().flatten().flatten();
            let names: BTreeSet<_> =
                entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
            names.iter().for_each(|name| _ = self.child(directory, name));
        }
        Ok(self.current.get(&directory).cloned().unwrap_or_default().into_iter().collect())
    }

    /// Returns the number of hard links to a file.
    pub(super) fn links(&self, inode: Inode) -> usize {
        self.current.values().flat_map(BTreeMap::values).filter(|named| **named == inode).count()
    }

    /// Returns every inode that has a directory entry in the visible or the durable state.
    pub(super) fn named(&self) -> BTreeSet<Inode> {
        self.current.values().chain(self.durable.values()).flat_map(BTreeMap::values).copied().collect()
    }

    /// Resets the visible state to the durable state.
    pub(super) fn restore(&mut self) {
        self.current.clone_from(&self.durable);
        self.files.values_mut().for_each(|file| file.current.clone_from(&file.durable));
    }
}

impl Store for Tree {
    type Names = NameChange;
    type Page = Page;

    fn length(&mut self, file: Inode) -> io::Result<Option<u64>> {
        Ok(self.files.get(&file).map(|file| file.current.length))
    }

    fn read_page(&mut self, file: Inode, page: u64) -> io::Result<Page> {
        Ok(self.files[&file].current.page(page))
    }

    fn pad_page(&self, copy: &mut Page) {
        Rc::make_mut(copy).resize(index(PAGE_BYTES), 0);
    }

    fn durable_length(&self, file: Inode) -> u64 {
        self.files.get(&file).map_or(0, |file| file.durable.length)
    }

    fn is_allocated(&self, file: Inode, page: u64) -> bool {
        self.files.get(&file).is_some_and(|file| file.durable.has_page(page))
    }

    fn keep_names(&mut self, change: NameChange) {
        apply(&mut self.durable, &change);
    }

    fn keep_page(&mut self, file: Inode, page: u64, copy: Page, bytes: u64) {
        self.files.entry(file).and_modify(|file| file.durable.put_page(page, copy, bytes));
    }

    fn keep_length(&mut self, file: Inode, length: u64) {
        self.files.entry(file).and_modify(|file| file.durable.set_len(length));
    }
}
