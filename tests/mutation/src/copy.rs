//! Creates an instrumented copy of the checker in the target directory, with mutants that can be enabled at run time.

use std::fs;
use std::path::{Path, PathBuf};

use super::schemata::{Mutant, with_mutants};

/// The source of the module that selects mutants. `SQUALL_MUTANT` is the number of the enabled mutant. If it is 0, none
/// is enabled, and every mutant that the tests reach is appended to the file at `SQUALL_REACHED`.
const SWITCH: &str = r#"
/// Mutants.
pub mod mutation {
    use std::io::Write;
    use std::sync::atomic::{AtomicBool, Ordering};

    static ON: std::sync::OnceLock<usize> = std::sync::OnceLock::new();
    static IS_REACHED: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];

    /// Returns true if the mutant with this number is on.
    pub fn on(number: usize) -> bool {
        let on = *ON.get_or_init(|| std::env::var("SQUALL_MUTANT").map_or(0, |text| text.parse().unwrap()));
        if on == 0 && !IS_REACHED[number].load(Ordering::Relaxed) {
            note(number);
        }
        on == number
    }

    #[cold]
    fn note(number: usize) {
        IS_REACHED[number].store(true, Ordering::Relaxed);
        let Some(path) = std::env::var_os("SQUALL_REACHED") else { return };
        let mut file = std::fs::File::options().append(true).open(path).unwrap();
        file.write_all(format!("{number}\n").as_bytes()).unwrap();
    }
}
"#;

/// The instrumented copy of the checker.
pub(crate) struct Copy {
    /// The root directory of the copy, which is a separate Cargo workspace.
    pub(crate) root: PathBuf,
    /// All mutants in the copy.
    pub(crate) mutants: Vec<Mutant>,
}

impl Copy {
    /// Copies the checker and adds mutants to the files that `chosen` accepts. Paths are relative to `checker/src`.
    pub(crate) fn new(chosen: impl Fn(&str) -> bool) -> Self {
        let from = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the root of the project");
        let root = from.join("target/mutation/copy");
        let mut copy = Self { root, mutants: Vec::new() };
        let checker = copy.root.join("checker");
        copy.directory(&from.join("checker"), &checker, &chosen);
        // Tests compare the manual with the code.
        copy.directory(&from.join("docs"), &copy.root.join("docs"), &chosen);
        let manifest = fs::read_to_string(from.join("Cargo.toml")).expect("the manifest is there");
        write_changed(&copy.root.join("Cargo.toml"), &workspace(&manifest));
        fs::copy(from.join("Cargo.lock"), copy.root.join("Cargo.lock")).expect("the lock is copied");
        copy
    }

    fn directory(&mut self, from: &Path, to: &Path, chosen: &impl Fn(&str) -> bool) {
        fs::create_dir_all(to).expect("a directory for the copy");
        let mut entries: Vec<_> =
            fs::read_dir(from).expect("the checker is there").map(|entry| entry.unwrap().path()).collect();
        entries.sort();
        for old in fs::read_dir(to).expect("the copy is there").map(|entry| entry.unwrap()) {
            if !from.join(old.file_name()).exists() {
                fs::remove_file(old.path())
                    .or_else(|_| fs::remove_dir_all(old.path()))
                    .expect("an old file goes");
            }
        }
        for path in entries {
            let name = path.file_name().expect("an entry has a name");
            let target = to.join(name);
            if path.is_dir() {
                if !matches!(name.to_str(), Some("target" | "benches" | "examples")) {
                    self.directory(&path, &target, chosen);
                }
                continue;
            }
            // Skip binary files such as images.
            let Ok(text) = fs::read_to_string(&path) else { continue };
            let source = path.to_str().and_then(|path| path.split_once("/checker/src/"));
            let text = match source {
                Some((_, "lib.rs")) => text + SWITCH,
                Some((_, file)) if file.ends_with(".rs") && chosen(file) => {
                    with_mutants(file, &text, &mut self.mutants)
                }
                _ if name == "Cargo.toml" => without_lints(&text),
                // Every test that guards a commit may kill a mutant.
                _ => text.replace("#[ignore = \"slow: .ci/run\"]", ""),
            };
            write_changed(&target, &text);
        }
    }
}

/// Writes a file only if it changed, so that cargo does not build it again.
fn write_changed(path: &Path, text: &str) {
    if fs::read_to_string(path).is_ok_and(|old| old == text) {
        return;
    }
    fs::write(path, text).expect("the copy is written");
}

/// Returns the sections of a manifest for which `keep` returns true.
fn sections(manifest: &str, keep: impl Fn(&str) -> bool) -> String {
    let mut kept = true;
    let lines = manifest.lines().filter(|line| {
        if line.starts_with('[') {
            kept = keep(line);
        }
        kept
    });
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Returns a workspace manifest that contains only the checker. Debug assertions are disabled, so that only tests can
/// kill a mutant.
fn workspace(manifest: &str) -> String {
    let kept = sections(manifest, |header| header.starts_with("[workspace") && !header.contains("lints"));
    let lines = kept.lines().map(|line| {
        if line.starts_with("members = ") {
            "members = [\"checker\"]\n".to_owned()
        } else {
            format!("{line}\n")
        }
    });
    let members: String = lines.collect();
    members
        + "[profile.dev]\nopt-level = 1\ndebug = false\ndebug-assertions = false\noverflow-checks = true\n"
}

/// Returns the checker's manifest without lints, which mutants violate.
fn without_lints(manifest: &str) -> String {
    sections(manifest, |header| header != "[lints]")
}
