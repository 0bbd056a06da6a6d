//! An in-memory store, and histories of file operations that run on it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use squall_durability::{Journal, PAGE_BYTES, Rules, Store, SyncTicket, Tearing, WHOLE};

const PAGE: usize = 4_096;

#[derive(Clone, Debug, Default)]
struct State {
    names: BTreeMap<String, u64>,
    files: BTreeMap<u64, Vec<u8>>,
}

#[derive(Clone, Debug, Default)]
struct Memory {
    current: State,
    durable: State,
    /// The durable pages that have a block, by file and page number.
    allocated: BTreeSet<(u64, u64)>,
}

fn index(number: u64) -> usize {
    usize::try_from(number).expect("a small number")
}

impl State {
    fn rename(&mut self, names: &[(String, Option<u64>)]) {
        for (name, file) in names {
            self.names.remove(name);
            self.names.extend(file.map(|file| (name.clone(), file)));
        }
    }

    fn length(&self, file: u64) -> usize {
        self.files.get(&file).map_or(0, Vec::len)
    }

    fn resize(&mut self, file: u64, length: usize) {
        let content = self.files.entry(file).or_default();
        content.truncate(length);
        content.append(&mut vec![0; length - content.len()]);
    }

    fn write(&mut self, file: u64, at: usize, bytes: &[u8]) {
        self.resize(file, self.length(file).max(at + bytes.len()));
        self.files.entry(file).or_default()[at..at + bytes.len()].copy_from_slice(bytes);
    }
}

impl Store for Memory {
    type Names = Vec<(String, Option<u64>)>;
    type Page = Vec<u8>;

    fn length(&mut self, file: u64) -> io::Result<Option<u64>> {
        Ok(self.current.files.get(&file).map(|content| content.len() as u64))
    }

    fn read_page(&mut self, file: u64, page: u64) -> io::Result<Vec<u8>> {
        Ok(self.current.files[&file].chunks(PAGE).nth(index(page)).expect("a page of the file").to_vec())
    }

    fn pad_page(&self, copy: &mut Vec<u8>) {
        copy.extend_from_slice(&[0; PAGE][copy.len()..]);
    }

    fn is_allocated(&self, file: u64, page: u64) -> bool {
        self.allocated.contains(&(file, page))
    }

    fn durable_length(&self, file: u64) -> u64 {
        self.durable.length(file) as u64
    }

    fn keep_names(&mut self, names: Self::Names) {
        self.durable.rename(&names);
    }

    fn keep_page(&mut self, file: u64, page: u64, copy: Vec<u8>, bytes: u64) {
        self.allocated.insert((file, page));
        self.durable.write(file, index(page * PAGE_BYTES), &copy[..copy.len().min(index(bytes))]);
    }

    fn keep_length(&mut self, file: u64, length: u64) {
        self.allocated.retain(|(own, page)| *own != file || page * PAGE_BYTES < length);
        self.durable.resize(file, index(length));
    }
}

/// Returns the directory that contains `name`. Capitalized names live in a second directory.
fn directory(name: &str) -> u64 {
    1_000 + u64::from(name.starts_with(char::is_uppercase))
}

/// Executes steps such as `write a 0 x*4096`.
fn execute(history: &str, store: &mut Memory, journal: &mut Journal<Memory>) {
    let mut tickets = Vec::<SyncTicket>::new();
    for step in history.split("; ") {
        let words: Vec<&str> = step.split(' ').collect();
        let name = words.get(1).copied().unwrap_or_default();
        let number = || words[2].parse::<u64>().expect("a number");
        let new = store.current.files.len() as u64;
        let file = store.current.names.get(name).copied().unwrap_or(if name == "." { 1_000 } else { new });
        let mut rename = |store: &mut Memory, names: Vec<(String, Option<u64>)>| {
            if names.len() == 2 && store.current.names.contains_key(&names[1].0) {
                journal.note_replacement(store, file).expect("memory");
            }
            store.current.rename(&names);
            let directories: Vec<u64> = names.iter().map(|(name, _)| directory(name)).collect();
            journal.note_names(store, names, &directories, &[file]);
        };
        match words[0] {
            "create" => {
                store.current.files.insert(file, Vec::new());
                rename(store, vec![(name.into(), Some(file))]);
            }
            "rename" => rename(store, vec![(name.into(), None), (words[2].into(), Some(file))]),
            "write" | "append" => {
                let text = words[words.len() - 1];
                let (text, count) = text.split_once('*').unwrap_or((text, "1"));
                let text = text.repeat(count.parse().expect("a count"));
                let at = if words[0] == "write" { number() } else { store.current.length(file) as u64 };
                store.current.write(file, index(at), text.as_bytes());
                journal.note_write(file, &(at..at + text.len() as u64));
            }
            "empty" => {
                store.current.files.insert(file, Vec::new());
                journal.note_length(store, file, 0);
            }
            "allocate" if index(number()) <= store.current.length(file) => {}
            "truncate" | "allocate" => {
                store.current.resize(file, index(number()));
                journal.note_resize(store, file, number());
            }
            "close" => journal.note_replacement(store, file).expect("memory"),
            // The model decides at the power loss which pages were under writeback.
            "writeback" => {}
            "fail" => journal.fail_sync(tickets.remove(0)),
            "finish" => assert_eq!(journal.finish_sync(store, tickets.remove(0)), name != "badly"),
            kind => {
                let ticket = match kind {
                    "sync" => journal.begin_sync_of_all(store),
                    "first-byte" => journal.begin_sync(store, file, &(0..1), true),
                    _ => journal.begin_sync(store, file, &WHOLE, kind == "fdatasync"),
                };
                tickets.push(ticket.expect("memory"));
                assert!(kind == "begin" || journal.finish_sync(store, tickets.remove(tickets.len() - 1)));
            }
        }
    }
}

/// The contents of files, by name.
pub(super) type Files = BTreeMap<String, Vec<u8>>;

/// A disk on which a history has run.
pub(super) struct Disk(Memory, Journal<Memory>);

impl Disk {
    /// Runs a history.
    pub(super) fn after(history: &str, rules: Rules) -> Self {
        let (mut store, mut journal) = (Memory::default(), Journal::new(rules));
        execute(history, &mut store, &mut journal);
        Self(store, journal)
    }

    /// Returns the files that survive a power loss.
    pub(super) fn survivors(&self, tearing: Tearing, pick: &mut dyn FnMut(u64) -> u64) -> Files {
        let mut store = self.0.clone();
        self.1.clone().lose_power(&mut store, tearing, pick).expect("memory");
        let State { names, mut files } = store.durable;
        names.into_iter().map(|(name, file)| (name, files.remove(&file).unwrap_or_default())).collect()
    }
}

/// Formats files like `a=x*4096y b=`, with `_` for a zero byte.
pub(super) fn shown(files: &Files) -> String {
    let shown = |(name, content): (&String, &Vec<u8>)| {
        let runs = content.chunk_by(|one, other| one == other).map(|run| {
            let letter = if run[0] == 0 { '_' } else { run[0].into() };
            if run.len() == 1 { letter.to_string() } else { format!("{letter}*{}", run.len()) }
        });
        format!("{name}={}", runs.collect::<String>())
    };
    files.iter().map(shown).collect::<Vec<_>>().join(" ")
}
