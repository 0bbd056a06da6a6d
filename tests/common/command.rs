//! Helpers that run the `squall` binary in a temporary directory, with its environment variables cleared.

use std::ffi::OsString;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;
use std::{env, fs};

use tempfile::TempDir;

/// The `PATH` of all commands. Version managers such as pyenv make `python3` a shell script, which starts dozens of
/// processes in each simulated server. In that case, the directory of the real interpreter comes first.
pub(crate) static PATH: LazyLock<OsString> = LazyLock::new(|| {
    let path = env::var_os("PATH").unwrap_or_default();
    let python =
        env::split_paths(&path).map(|directory| directory.join("python3")).find(|file| file.is_file());
    let is_script = |file: &PathBuf| {
        let mut start = [0; 2];
        fs::File::open(file).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == *b"#!"
    };
    let Some(script) = python.filter(is_script) else { return path };
    let output = Command::new(script).args(["-Sc", "import sys; print(sys.executable)"]).output();
    let interpreter = PathBuf::from(stdout(&output.expect("python3 runs")).trim_end());
    let first = interpreter.parent().map(Path::to_owned);
    env::join_paths(first.into_iter().chain(env::split_paths(&path))).expect("plain paths")
});

/// Builds a `squall` command from space-separated arguments.
pub(crate) fn squall(directory: &Path, arguments: &str) -> Command {
    build_of_squall(Path::new(env!("CARGO_BIN_EXE_squall")), directory, arguments)
}

/// Like [`squall`], but uses the binary at `program`.
pub(crate) fn build_of_squall(program: &Path, directory: &Path, arguments: &str) -> Command {
    let mut command = Command::new(program);
    for name in ["SQUALL_SEED", "SQUALL_SEEDS", "SQUALL_JOBS", "SQUALL_RESULTS", "GITHUB_ACTIONS"] {
        command.env_remove(name);
    }
    command.env("SQUALL_CACHE", concat!(env!("CARGO_TARGET_TMPDIR"), "/cache")).env("PATH", &*PATH);
    command.current_dir(directory).args(arguments.split_whitespace()).stdin(Stdio::null());
    command
}

/// Returns a command that runs `command` under `wrapper`, with the same working directory and environment.
pub(crate) fn wrapped(wrapper: &[&str], command: &Command) -> Command {
    let mut outer = Command::new(wrapper[0]);
    outer.args(&wrapper[1..]).arg(command.get_program()).args(command.get_args()).stdin(Stdio::null());
    outer.current_dir(command.get_current_dir().unwrap_or(Path::new(".")));
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => outer.env(name, value),
            None => outer.env_remove(name),
        };
    }
    outer
}

/// Runs `squall` to completion.
pub(crate) fn done(directory: &Path, arguments: &str) -> Output {
    squall(directory, arguments).output().expect("it runs")
}

pub(crate) fn stdout(output: &Output) -> String {
    checked(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns stderr without progress lines, which depend on machine speed, and with the wrapped lines of failures joined.
pub(crate) fn stderr(output: &Output) -> String {
    let is_progress = |line: &str| {
        line.starts_with("diagnosing seed ")
            || line.starts_with("after ")
                && (line.contains(" of simulated time, after ") || line.contains(" is being prepared"))
    };
    let text = std::str::from_utf8(&output.stderr).expect("text");
    let (mut joined, mut is_failure) = (String::new(), false);
    for line in text.split_inclusive('\n').filter(|line| !is_progress(line)) {
        let (rest, indent) = (line.trim_start_matches(' '), line.chars().take_while(|c| *c == ' ').count());
        is_failure = if indent == 0 {
            line.starts_with("invalid: ") && line.contains(", seed 0x")
        } else {
            is_failure
        };
        if is_failure && [3, 16].contains(&indent) && !rest.contains(" ms  ") {
            joined.pop();
            joined += &format!(" {rest}");
        } else {
            joined += line;
        }
    }
    checked(joined)
}

/// Like [`stderr`], followed by the complete explanation of each printed failure. Asserts that the printed form is short.
pub(crate) fn explained(directory: &Path, output: &Output) -> String {
    let mut text = stderr(output);
    let printed: Vec<&str> = std::str::from_utf8(&output.stderr).expect("text").lines().collect();
    for (at, line) in printed.iter().enumerate() {
        let Some(command) = line.strip_prefix("  explain:   squall ") else { continue };
        let start = printed[..at].iter().rposition(|line| line.starts_with("invalid: ")).expect("a verdict");
        let is_narrow = printed[start..at - 2].iter().all(|line| line.chars().count() <= 120);
        assert!(text.contains("; key 0x") || is_narrow && at - start < 25, "{}", printed.join("\n"));
        text += &stdout(&done(directory, command));
    }
    text
}

/// Asserts that the claim checker has accepted every explanation in `text`.
#[track_caller]
pub(crate) fn checked(text: String) -> String {
    assert!(!text.contains(squall_pipeline::explanation::WITHHELD), "{text}");
    text
}

pub(crate) fn directory() -> TempDir {
    tempfile::tempdir().expect("a directory")
}

/// Returns the directory of the example binaries, which Cargo builds along with the tests.
pub(crate) fn examples() -> PathBuf {
    Path::new(env!("CARGO_BIN_EXE_squall")).with_file_name("examples")
}

/// Runs one test from this test binary in a child process, with an environment variable set.
pub(crate) fn run_test(name: &str, variable: &str, value: &str) -> Output {
    let program = env::current_exe().expect("this program");
    Command::new(program)
        .args([name, "--exact", "--include-ignored"])
        .env(variable, value)
        .output()
        .expect("it runs")
}
