//! Tests Antithesis-style test commands and assertions, and the handling of client program output.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use squall_pipeline::programs::examine_machine;
use tempfile::TempDir;

use crate::common::command::{self, stderr};
use crate::common::needs::{has_program, skip};

const RUN: &str = "run --nemesis none --duration 300ms";
const IDLE: (&str, &str) = ("parallel_driver_idle", "sleep 1");
const OUTPUT: &str = "$ANTITHESIS_SDK_LOCAL_OUTPUT";

fn can_run() -> bool {
    let missing = examine_machine().into_iter().find_map(|(_, result)| result.err());
    missing.inspect(|error| skip(&error.to_string())).is_none()
}

/// A test project that runs a cluster of example servers and uses shell scripts as test commands.
struct Project(TempDir);

impl Project {
    /// Creates a project, adding the lines in `keys` to its cluster file.
    fn new(keys: &str, scripts: &[(&str, &str)]) -> Self {
        let directory = command::directory();
        fs::create_dir(directory.path().join("tests")).expect("a directory");
        for (name, script) in scripts {
            let path = directory.path().join("tests").join(name);
            fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
            fs::write(&path, format!("#!/bin/sh\n{script}\n")).expect("a script");
            fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).expect("a permission");
        }
        let server = command::examples().join("register_server");
        let tests = if scripts.is_empty() { "" } else { "tests = 'tests'" };
        let text = format!(
            "nodes = 1\ncommand = '{} {{name}} {{client}} {{n1.client}}'\n{tests}\n{keys}",
            server.display()
        );
        fs::write(directory.path().join("cluster.toml"), text).expect("a file");
        Self(directory)
    }

    /// Runs a `squall` command, and asserts its exit code and that its output contains `expected`.
    #[track_caller]
    fn expect(&self, options: &str, code: i32, expected: &str) {
        let output = command::done(self.0.path(), &format!("{options} --shrink 0s --programs cluster.toml"));
        assert!(
            output.status.code() == Some(code) && stderr(&output).contains(expected),
            "{}",
            stderr(&output)
        );
    }

    fn result(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join("results/latest").join(name)).expect("a result")
    }
}

/// Returns a shell command that prints an assertion as a JSON line.
fn assertion(kind: &str, message: &str, condition: bool) -> String {
    let fields = format!(r#""hit":true,"must_hit":true,"assert_type":"{kind}","message":"{message}""#);
    format!(r#"echo '{{"antithesis_assert":{{{fields},"condition":{condition}}}}}'"#)
}

#[test]
fn one_of_the_first_commands_runs_and_its_failure_counts() {
    if can_run() {
        let scripts =
            [("main/first_a", "true"), ("main/first_b", "exit 3"), ("main/singleton_driver_c", "true")];
        let project = Project::new("setup_complete = false", &scripts);
        project.expect(
            "soak --nemesis none --duration 100ms --seeds 0..4",
            1,
            "main/first_b exited with code 3",
        );
        assert!(project.result("seeds.jsonl").contains(r#""verdict":"valid""#));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn commands_take_as_long_as_the_project_allows() {
    if can_run() {
        let scripts = [
            ("first_a", "sleep 15"),
            ("singleton_driver_b", "sleep 70; touch done"),
            ("finally_c", "sleep 25; test -f done"),
        ];
        Project::new("setup_complete = false", &scripts).expect(RUN, 0, "valid: commands");
        let limited = Project::new("setup_complete = false\ncommand_timeout_s = 2", &scripts);
        limited.expect(RUN, 1, "first_a did not end within 2s; `command_timeout_s`");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_driver_that_never_ends_is_not_tested_although_another_one_ends() {
    if can_run() {
        let soak = "soak --nemesis none --duration 1s --seeds 4..9";
        let (quick, hanging) = (("parallel_driver_a", "sleep 0.1"), ("parallel_driver_b", "sleep 999"));
        let keys = "setup_complete = false\ncommand_timeout_s = 2";
        let unmet = "no seed tested the test command parallel_driver_b, because it";
        Project::new(keys, &[quick, hanging]).expect(soak, 4, &format!("{unmet} did not end within 2s"));
        let project = Project::new("setup_complete = false", &[quick, hanging]);
        fs::write(project.0.path().join("faults.txt"), "at 900ms: crash-all for 50ms\n").expect("a file");
        project.expect(
            "soak --plan faults.txt --duration 1s --seeds 4..9",
            4,
            &format!("{unmet} was killed"),
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn each_last_command_has_a_branch_of_its_own() {
    if can_run() {
        let driver = ("singleton_driver_a", "touch data");
        let project = |last| {
            Project::new(
                "setup_complete = false",
                &[driver, ("eventually_b", "rm data"), ("finally_c", last)],
            )
        };
        project("rm data").expect(RUN, 0, "valid: commands");
        project("exit 4").expect(RUN, 1, "finally_c exited with code 4");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn no_assertion_is_lost_to_a_large_file_or_a_second_process() {
    if can_run() {
        let broken = assertion("always", "all is well", false);
        let events = "printf '{\"event\":\"%01200000d\"}\\n' 1";
        let script = format!("({events}; {broken}) >{OUTPUT}; echo '{{}}' >{OUTPUT}");
        Project::new("setup_complete = false", &[("singleton_driver_a", &script)]).expect(
            RUN,
            1,
            "all is well",
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn assertions_that_no_seed_meets_are_listed_and_fail_under_a_flag() {
    if !can_run() {
        return;
    }
    let sometimes = |held: &str| {
        ["a", "b", "never"]
            .map(|name| format!("{} >>{OUTPUT}\n", assertion("sometimes", name, name == held)))
            .concat()
    };
    let (a, b) = (sometimes("a"), sometimes("b"));
    let project =
        Project::new("setup_complete = false", &[("singleton_driver_a", &a), ("singleton_driver_b", &b)]);
    let soak = "soak --nemesis none --duration 100ms --seeds 0..4";
    project.expect(soak, 4, "the assertion \"never\" never held");
    assert!(project.result("index.html").contains("never held"));
    assert!(
        project.result("junit.xml").contains("<error message=\"the assertion &quot;never&quot; never held")
    );
    project.expect(&format!("{soak} --require-assertions --vacuous-max 100"), 0, "never held");
}

#[test]
#[ignore = "slow: .ci/run"]
fn commands_wait_for_setup_complete() {
    if can_run() {
        let signal = format!(r#"echo '{{"antithesis_setup":{{"status":"complete"}}}}' >{OUTPUT}"#);
        let setup = format!("sleep 2; {signal}; sleep 999");
        // The simulated clock starts at 1,700,000,000 seconds.
        let scripts = [("helper_setup", &*setup), ("first_a", "test $(date +%s) -ge 1700000002"), IDLE];
        Project::new("test_machine = 'tests/helper_setup'", &scripts).expect(RUN, 0, "valid: commands");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn faults_kill_no_command_on_a_test_machine() {
    if !can_run() {
        return;
    }
    let scripts = [IDLE, ("finally_a", "exit 5")];
    let crash = "run --duration 500ms --plan faults.txt";
    for (keys, code, expected) in [("", 4, "vacuous"), ("test_machine = 'sleep 999'", 1, "finally_a exited")]
    {
        let project = Project::new(&format!("setup_complete = false\n{keys}"), &scripts);
        fs::write(project.0.path().join("faults.txt"), "at 400ms: crash-all for 50ms\n").expect("a file");
        project.expect(crash, code, expected);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_client_that_prints_something_else_shifts_no_answers() {
    if !can_run() {
        return;
    }
    let answer = r#"echo '{"type":"fail"}'"#;
    for (before, each, expected) in [
        ("echo hello", "true", "wrote a line that is no answer"),
        ("echo 'Assertion output will be sent to: x'; echo", answer, "wrote a second answer"),
    ] {
        let project = Project::new("[client]\nkind = 'command'\ncommand = 'sh client.sh'", &[]);
        let client = format!("{before}\nwhile read -r line; do {each}; {answer}; done");
        fs::write(project.0.path().join("client.sh"), client).expect("a file");
        project.expect(RUN, 3, expected);
    }
}

fn succeed(command: &mut Command, directory: &Path) {
    let output = command.current_dir(directory).output().expect("it runs");
    assert!(output.status.success(), "{}", stderr(&output));
}

#[test]
#[ignore = "slow: .ci/long antithesis"]
fn the_libraries_for_python_and_rust_are_understood() {
    if !can_run() || !has_program("python3") {
        return;
    }
    let libraries = command::directory();
    let at = libraries.path();
    succeed(Command::new("python3").args("-m pip install --target . antithesis==0.4.0".split(' ')), at);
    let manifest = "[package]\nname = 'asserts'\nedition = '2021'\n[[bin]]\nname = 'asserts'\npath = 'main.rs'\n\
                    [dependencies]\nantithesis_sdk = '0.2'\n[workspace]";
    let rust = "use antithesis_sdk::prelude::*;\nfn main() { antithesis_init(); let word = std::env::args().nth(1).unwrap();\n\
                assert_always!(word != \"wrong\", \"in Rust\"); if word == \"never\" { assert_reachable!(\"far\"); } }";
    fs::write(at.join("Cargo.toml"), manifest)
        .and_then(|()| fs::write(at.join("main.rs"), rust))
        .expect("files");
    succeed(Command::new(env!("CARGO")).args(["build", "--target-dir", "."]), at);
    let rust = at.join("debug/asserts").display().to_string();
    let python = |code| {
        format!("PYTHONPATH={} python3 -c 'from antithesis.assertions import *; {code}'", at.display())
    };
    for (script, code, expected) in [
        (format!("{rust} wrong; {rust} right"), 1, "failed its assertion \"in Rust\""),
        (format!("{rust} right"), 0, "the assertion \"far\" was never reached"),
        (format!("{}; {rust} right", python("always(False, \"in Python\", {})")), 1, "\"in Python\""),
        (python("sometimes(False, \"rare\", {})"), 0, "the assertion \"rare\" never held"),
    ] {
        Project::new("", &[("singleton_driver_a", &script)]).expect(RUN, code, expected);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failed_command_is_shown_after_the_faults_that_ended_before_it() {
    if !can_run() {
        return;
    }
    let project = Project::new("", &[IDLE, ("finally_check", "exit 1")]);
    fs::write(project.0.path().join("faults"), "at 10ms: pause n1 for 20ms").expect("a file");
    project.expect("run --plan faults --duration 300ms", 1, "n1 is paused for 20 ms");
}
