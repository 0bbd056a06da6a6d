//! Runs the tracer's system call test cases inside a node of a Rust system. Each case must either behave as it does
//! natively or be reported as an escape, which makes the verdict unknown. The two Linux simulations therefore cannot
//! silently diverge.
#![cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu",
    not(target_feature = "crt-static")
))]

mod common;

use std::cell::Cell;
use std::ffi::{CString, c_char, c_int};
use std::path::Path;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use squall_libc_shim::{Confinement, Process, Run, confine};

use common::{STACK_BYTES, one_host};

const CASE_VARIABLE: &str = "SQUALL_TEST_CASE";
/// The simulated time after which a case counts as stuck.
const CASE_MS_MAX: u64 = 1_000;
/// The prefix of the output line that reports how a case escaped the simulation.
const ESCAPE: &str = "escape: ";
/// The cases that need features unavailable to a Rust node, such as child processes and signals.
#[rustfmt::skip]
const ESCAPING: [&str; 15] = [
    "locks", "fifos", "system_v", "shared_futex", "inherited_priority", "interruptions", "awaited_signals", "kills", "executions",
    "posix_timers", "timer_descriptors", "asynchronous_io", "restricted_paths", "idle_loops", "interrupted_sleeps",
];
/// The cases that are documented to fail in a node. `splice`, `sendfile` and `close_range` return errors that make
/// libraries fall back, simulated descriptors are too high for `select`, and a bad address causes a segmentation fault.
const FAILING: [&str; 4] = ["splices", "closing_all", "selects", "bad_addresses"];

/// Runs the named case inside a node, by calling `main` in `calls.so`.
fn run_in_node(library: &Path, name: &str) {
    let mut rules = Confinement::default();
    // One of the escaping cases waits for this limit. In an emulator, the other cases need a longer one.
    rules.stall_max = Duration::from_secs(if ESCAPING.contains(&name) { 1 } else { 30 });
    let [library, name] =
        [library.to_str().expect("valid UTF-8"), name].map(|text| CString::new(text).expect("no NUL byte"));
    // SAFETY: the library has no constructor, and its `main` has this signature.
    let main: unsafe extern "C" fn(c_int, *const *const c_char) -> c_int = unsafe {
        let main = libc::dlsym(libc::dlopen(library.as_ptr(), libc::RTLD_NOW), c"main".as_ptr());
        assert!(!main.is_null());
        std::mem::transmute(main)
    };
    let run = || {
        let (_run, mut hosts, has_ended) = (Run::enter(1), one_host(), Rc::new(Cell::new(false)));
        let reported = Rc::clone(&has_ended);
        // SAFETY: `argv` has two entries.
        let software = move || reported.set(unsafe { main(2, [name.as_ptr(); 2].as_ptr()) } == 0);
        let mut process = Process::start(0, 0, Box::new(software));
        for now_ms in
            (0..CASE_MS_MAX).take_while(|_| !has_ended.get() && squall_libc_shim::escape().is_none())
        {
            squall_libc_shim::heartbeat();
            squall_libc_shim::set_time(Duration::from_millis(now_ms), 0);
            hosts.begin_step(now_ms);
            process.run(now_ms);
        }
        // Leak the process so that its threads do not resume.
        std::mem::forget(process);
        squall_libc_shim::escape().map(|escape| escape.act)
    };
    if let Some(act) = confine(rules, STACK_BYTES, run).unwrap_or(Some("keeps time from passing".into())) {
        eprintln!("{ESCAPE}{act}");
    }
}

/// Runs a command in an empty directory. Returns the output lines that report system calls, and its stderr.
fn observe(command: &mut Command) -> (Vec<String>, String) {
    let directory = tempfile::tempdir().expect("a directory");
    let output = command.current_dir(directory.path()).output().expect("it runs");
    let shown = String::from_utf8_lossy(&output.stdout).replace("xxxxxxxx", "");
    let lines = shown.lines().filter(|line| line.contains(" = ")).map(Into::into);
    (lines.collect(), String::from_utf8_lossy(&output.stderr).into())
}

#[test]
fn calls_return_what_they_return_natively_or_leave_the_simulation() {
    if let Ok(case) = std::env::var(CASE_VARIABLE) {
        let (name, library) = case.split_once(' ').expect("a case and a path");
        return run_in_node(Path::new(library), name);
    }
    let directory = tempfile::tempdir().expect("a directory");
    let [program, library] = ["calls", "calls.so"].map(|name| directory.path().join(name));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../tracer/tests/calls.c");
    for (output, kind) in [(&program, "-pie"), (&library, "-shared")] {
        let status = Command::new("cc")
            .args(["-w", "-pthread", "-fPIC", kind, source, "-o"])
            .arg(output)
            .arg("-lrt")
            .status();
        assert!(status.expect("a C compiler").success());
    }
    let names =
        String::from_utf8(Command::new(&program).output().expect("it runs").stdout).expect("valid UTF-8");
    assert!(names.lines().count() > ESCAPING.len() + FAILING.len(), "{names}");
    let mut wrong = Vec::new();
    for name in names.lines().filter(|name| !FAILING.contains(name)) {
        let mut again = Command::new(std::env::current_exe().expect("this program"));
        again.args(["--nocapture", "--quiet"]).env(CASE_VARIABLE, format!("{name} {}", library.display()));
        let ((native, _), (simulated, errors)) =
            (observe(Command::new(&program).arg(name)), observe(&mut again));
        let has_escaped = errors.contains(ESCAPE);
        if has_escaped != ESCAPING.contains(&name) || !has_escaped && simulated != native {
            wrong.push(format!("{name}: {errors}\n  natively: {native:?}\n  in a node: {simulated:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
