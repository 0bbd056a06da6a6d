//! Tests that resuming and merging never mix the seeds of two systems.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use serde_json::Value;

use crate::common::command::{done, stderr};
use crate::common::replicas::{Replicas, assert_in_order};
use crate::common::signals::signalled;

const SOAK: &str = "soak --nemesis none --clients 2 --duration 200ms --shrink 0s --jobs 1 --vacuous-max 100";
/// A server that stores a value only if a module of its own allows that.
const SERVER: &str = r#"
import _socket, rules
lists, listener = {}, _socket.socket()
listener.bind(("0.0.0.0", 80))
listener.listen()
while True:
    client = _socket.socket(fileno=listener._accept()[0])
    for path in client.recv(4096).split()[1:2]:
        key, _, value = path[1:].partition(b"/")
        lists.setdefault(key, []).extend([value] if value and rules.KEEPS else [])
        client.sendall(b"HTTP/1.0 200 OK\r\n\r\n[%s]" % b",".join(lists[key]))
    client.close()
"#;

struct Project(Replicas);

impl Project {
    fn new() -> Option<Self> {
        let project = Self(Replicas::of_command(1, "python3 -S main.py", "")?);
        project.write("main.py", SERVER);
        project.write("rules.py", "KEEPS = 1");
        Some(project)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("written");
    }

    /// Runs or resumes a soak, leaves it as a SIGKILL after its last seed would, and returns its exit code and output.
    fn soak(&self) -> (i32, String) {
        let result = self.0.squall(&format!("{SOAK} --seeds 0..1"));
        fs::remove_file(self.path("results/latest/summary.json")).expect("a summary");
        result
    }

    fn merge(&self, arguments: &str) -> (i32, String) {
        let output = done(self.0.0.path(), &format!("merge {arguments}"));
        (output.status.code().expect("a code"), stderr(&output))
    }

    /// Makes a soak's record say that it ran on `machine`, with another version of libc.
    fn change_libc(&self, soak: &str, machine: Option<&str>) {
        let name = format!("{soak}/latest/host.json");
        let mut host: Value =
            serde_json::from_slice(&fs::read(self.path(&name)).expect("a record")).expect("JSON");
        let mut files = host["files"].as_object_mut().expect("files").iter_mut();
        *files.find(|(path, _)| path.contains("/libc.so")).expect("libc").1 = "1-00000001".into();
        machine.into_iter().for_each(|machine| host["machine"] = machine.into());
        self.write(&name, &host.to_string());
    }
}

#[test]
fn a_soak_begins_anew_after_an_imported_module_has_changed() {
    let Some(project) = Project::new() else { return };
    assert_eq!(project.soak().0, 0);
    let (first, lines) =
        (project.path("results/latest").canonicalize().expect("a soak"), project.0.file("seeds.jsonl"));
    assert_in_order(&project.soak().1, &["resuming the soak", "1 seeds are finished"]);
    project.write("rules.py", "KEEPS = 0");
    let (code, text) = project.soak();
    assert_in_order(&text, &["not resuming", "have changed: rules.py", "invalid: 1 seed"]);
    assert_eq!((code, fs::read_to_string(first.join("seeds.jsonl")).expect("the old seeds")), (1, lines));
}

/// Every file that the first soak has read is still there.
#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_begins_anew_after_a_link_leads_to_another_version() {
    let Some(project) = Project::new() else { return };
    for (version, code) in [(1, 0), (0, 1)] {
        project.write(&format!("rules-{version}.py"), &format!("KEEPS = {version}"));
        fs::remove_file(project.path("rules.py")).expect("removed");
        symlink(format!("rules-{version}.py"), project.path("rules.py")).expect("a link");
        assert_eq!(project.soak().0, code);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_resumes_with_a_warning_on_other_libraries_or_without_a_record() {
    let Some(project) = Project::new() else { return };
    project.soak();
    project.change_libc("results", Some("elsewhere"));
    let text = project.soak().1;
    assert_in_order(&text, &["warning: this machine has other system libraries", "libc.so", "\nresuming"]);
    assert!(!text.contains("while the soak ran"), "{text}");
    project.change_libc("results", None);
    assert_in_order(&project.soak().1, &["not resuming", "libc.so"]);
    for name in ["host.json", "usage.json"] {
        fs::remove_file(project.path("results/latest").join(name)).expect("removed");
    }
    assert_in_order(&project.soak().1, &["warning: this soak has no record", "\nresuming"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn shards_of_different_servers_do_not_merge() {
    let Some(project) = Project::new() else { return };
    // The second shard runs in a copy of the project, as on another machine.
    let Some(copy) = Project::new() else { return };
    project.0.squall(&format!("{SOAK} --seeds 0..2 --shard 0/2 --results first"));
    let second = |name: &str| {
        let results = project.path(name);
        copy.0.squall(&format!("{SOAK} --seeds 0..2 --shard 1/2 --results {}", results.display()))
    };
    second("same");
    project.change_libc("same", None);
    let (code, text) = project.merge("first/latest same/latest --into merged");
    assert_in_order(&text, &["warning: the soaks ran with different system libraries", "valid: 2 seeds"]);
    assert_eq!(code, 0);
    copy.write("rules.py", "KEEPS = 2");
    second("other");
    let (code, text) = project.merge("merged other/latest");
    assert_in_order(&text, &["cannot merge merged with other/latest", "differ in rules.py"]);
    assert_eq!(code, 2);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_file_that_changes_during_a_soak_makes_it_unknown_and_prevents_resuming() {
    let Some(project) = Project::new() else { return };
    let soak = format!("{SOAK} cluster.toml --seeds 0..100000");
    let mut command = crate::common::command::squall(project.0.0.path(), &soak);
    let output = signalled(&mut command, "TERM", || {
        let has_seed = project.0.file("seeds.jsonl").contains('\n');
        has_seed.then(|| project.write("rules.py", "KEEPS = 2")).is_some()
    });
    assert_in_order(&stderr(&output), &["unknown: ", "files changed while the soak ran", "rules.py"]);
    let (code, text) = project.merge("results/latest --partial --into merged --results other");
    assert!(code == 3 && text.contains("files changed while the soak ran"), "{text}");
    project.write("rules.py", "KEEPS = 1");
    assert_in_order(&stderr(&done(project.0.0.path(), &format!("{soak} --budget 0s"))), &["not resuming"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn what_a_soak_writes_itself_is_no_change() {
    let Some(project) = Project::new() else { return };
    project.write(
        "rules.py",
        "KEEPS = open(__file__.replace('rules.py', 'soak.log')).read()\nopen('notes', 'a').write('b')\nopen('notes').read()",
    );
    project.write("notes", "a");
    project.write("soak.log", "an earlier line\n");
    let log = fs::File::options().append(true).open(project.path("soak.log")).expect("a file");
    let mut soak = crate::common::command::squall(
        project.0.0.path(),
        &format!("{SOAK} cluster.toml --seeds 0..3 --json"),
    );
    let output = soak.stdout(log).output().expect("it runs");
    assert!(output.status.success(), "{}", stderr(&output));
}

#[test]
fn soaks_with_different_templates_do_not_merge() {
    let Some(project) = Project::new() else { return };
    let cluster = fs::read_to_string(project.path("cluster.toml")).expect("a file");
    project.write("cluster.toml", &format!("files.settings = {{ template = 'settings.in' }}\n{cluster}"));
    for name in ["a", "b"] {
        project.write("settings.in", name);
        assert_eq!(project.0.squall(&format!("{SOAK} --seeds 0..1 --results {name}")).0, 0);
    }
    let (code, text) = project.merge("a/latest b/latest --into both");
    assert!(code == 2 && text.contains("they differ in the file settings.in"), "{text}");
}
