//! Tests which states a power loss can leave, using short operation sequences on an in-memory store.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use squall_durability::{Journal, PAGE_BYTES, Rules, Store, SyncTicket, Tearing, WHOLE};

const PAGE: usize = 4_096;
const LOSSES: u64 = 600;

#[derive(Clone, Debug, Default)]
struct State {
    names: BTreeMap<String, u64>,
    files: BTreeMap<u64, Vec<u8>>,
}

#[derive(Debug, Default)]
struct Memory {
    current: State,
    durable: State,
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

    fn write(&mut self, file: u64, at: usize, bytes: &[u8]) {
        let content = self.files.entry(file).or_default();
        content.resize(content.len().max(at + bytes.len()), 0);
        content[at..at + bytes.len()].copy_from_slice(bytes);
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

    fn durable_length(&self, file: u64) -> u64 {
        self.durable.files.get(&file).map_or(0, |content| content.len() as u64)
    }

    fn keep_names(&mut self, names: Self::Names) {
        self.durable.rename(&names);
    }

    fn keep_page(&mut self, file: u64, page: u64, copy: Vec<u8>, bytes: u64) {
        self.durable.write(file, index(page * PAGE_BYTES), &copy[..copy.len().min(index(bytes))]);
    }

    fn keep_length(&mut self, file: u64, length: u64) {
        self.durable.files.entry(file).or_default().resize(index(length), 0);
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
            "write" => {
                let (text, count) = words[3].split_once('*').unwrap_or((words[3], "1"));
                let (at, text) =
                    (words[2].parse().expect("a place"), text.repeat(count.parse().expect("a count")));
                store.current.write(file, index(at), text.as_bytes());
                journal.note_write(file, &(at..at + text.len() as u64));
            }
            "empty" => {
                store.current.files.insert(file, Vec::new());
                journal.note_length(store, file, 0);
            }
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

/// Returns every disk state that a power loss can leave after `history`, formatted like `a=x*4096y b=`.
fn states(rules: Rules, tearing: Tearing, history: &str) -> Vec<String> {
    let state = |mut seed: u64| {
        let (mut store, mut journal) = (Memory::default(), Journal::new(rules));
        execute(history, &mut store, &mut journal);
        let mut pick = |bound: u64| {
            seed = (seed ^ (seed >> 29)).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            (seed >> 33) % bound
        };
        journal.lose_power(&mut store, tearing, &mut pick).expect("memory");
        let shown = |(name, file): (&String, &u64)| {
            let content = store.durable.files.get(file).map_or(&[][..], Vec::as_slice);
            let runs = content.chunk_by(|one, other| one == other).map(|run| {
                let letter = if run[0] == 0 { '_' } else { run[0].into() };
                if run.len() == 1 { letter.to_string() } else { format!("{letter}*{}", run.len()) }
            });
            format!("{name}={}", runs.collect::<String>())
        };
        store.durable.names.iter().map(shown).collect::<Vec<_>>().join(" ")
    };
    (0..LOSSES).map(state).collect::<BTreeSet<_>>().into_iter().collect()
}

const OLD: &str = "create a; write a 0 x; sync";

#[test]
fn ext4_guarantees_more_than_posix() {
    let cases: [(&str, &[&str], &[&str]); 9] = [
        ("create b; write b 0 y; fsync b", &["a=x b=y"], &["a=x"]),
        ("create b; write b 0 y; fsync .", &["a=x b=", "a=x b=y"], &["a=x b=_"]),
        ("create b; write b 0 y; fsync b; rename b a", &["a=x b=y", "a=y"], &["a=x"]),
        ("create b; write b 0 y; fsync b; rename b a; fsync .", &["a=y"], &[]),
        ("create b; write b 0 y; rename b a; fsync .", &["a=y"], &["a=", "a=_"]),
        ("empty a; write a 0 y; fsync .", &["a=y"], &["a=", "a=_", "a=x"]),
        ("create b; write a 0 y; fdatasync a", &["a=y", "a=y b="], &[]),
        ("create b; write a 1 y", &["a=x", "a=x b=", "a=xy b="], &["a=x_", "a=x_ b=", "a=xy"]),
        ("create B; create c", &["B= a=x", "B= a=x c=", "a=x"], &["a=x c="]),
    ];
    for (history, ext4, only_strict) in cases {
        let history = format!("{OLD}; {history}");
        assert_eq!(states(Rules::Ext4, Tearing::None, &history), ext4, "{history}");
        let strict: BTreeSet<&str> = ext4.iter().chain(only_strict).copied().collect();
        assert_eq!(states(Rules::Strict, Tearing::None, &history), Vec::from_iter(strict), "{history}");
    }
}

#[test]
fn a_rename_between_directories_takes_their_earlier_changes_along() {
    let history = "create B; write B 0 y; fsync B; rename B c; fsync .";
    assert_eq!(states(Rules::Strict, Tearing::None, history), ["c=y"]);
}

#[test]
fn pages_are_lost_singly_and_appends_from_their_end() {
    let overwrite = "create a; write a 0 x*8192; sync; write a 0 y*8192";
    let pages = ["a=x*4096y*4096", "a=x*8192", "a=y*4096x*4096", "a=y*8192"];
    assert_eq!(states(Rules::Ext4, Tearing::None, overwrite), pages);
    let appends = format!("{OLD}; write a 1 yz; write a 3 v");
    assert_eq!(states(Rules::Ext4, Tearing::None, &appends), ["a=x", "a=xyz", "a=xyzv"]);
    assert_eq!(states(Rules::Ext4, Tearing::Sectors, &appends), ["a=x", "a=xyz", "a=xyzv"]);
    assert!(states(Rules::Strict, Tearing::Sectors, &appends).contains(&"a=xy".into()));
    let across_pages = format!("{OLD}; write a 1 y*5000");
    assert_eq!(states(Rules::Ext4, Tearing::Sectors, &across_pages), ["a=x", "a=xy*4095", "a=xy*5000"]);
    assert!(states(Rules::Ext4, Tearing::Bytes, &appends).contains(&"a=xy_".into()));
    let sectors = "create a; write a 0 x*1024; sync; write a 0 y*1024";
    assert_eq!(states(Rules::Ext4, Tearing::Sectors, sectors), ["a=x*1024", "a=y*1024", "a=y*512x*512"]);
}

#[test]
fn a_sync_covers_what_came_before_it_and_only_when_it_has_ended() {
    let states = |history: &str| states(Rules::Ext4, Tearing::None, &format!("{OLD}; {history}"));
    assert_eq!(states("empty a; write a 0 y; begin a"), ["a=", "a=x", "a=y"]);
    assert_eq!(states("write a 1 y; begin a; write a 2 z; finish"), ["a=xy", "a=xyz"]);
    assert_eq!(states("write a 1 y; first-byte a; fsync a"), ["a=xy"]);
}

#[test]
fn the_pages_of_a_failed_sync_are_never_written() {
    let states = |history: &str| states(Rules::Ext4, Tearing::None, &format!("{OLD}; {history}"));
    assert_eq!(states("write a 0 y; begin a; fail; fsync a"), ["a=x"]);
    assert_eq!(states("write a 0 y; begin a; begin a; fail; finish badly"), ["a=x"]);
    assert_eq!(states("write a 0 y; begin a; fail; write a 0 z; fsync a"), ["a=z"]);
}
