//! Differential tests for system calls: each case in `calls.c` runs both natively and in simulation.

mod common;

use std::path::{Path, PathBuf};
use std::process::Command as Process;

use squall_tracer::{Command, Cutoff, End, Program};

use common::can_run;

/// The simulated time after which a case counts as stuck.
const CASE_NS_MAX: u64 = 5_000_000_000;

/// Compiles the test cases into `directory`. Reports a skip and returns `None` if this host cannot simulate programs.
fn compile(directory: &Path) -> Option<PathBuf> {
    if !can_run() {
        return None;
    }
    let (source, program) = (concat!(env!("CARGO_MANIFEST_DIR"), "/tests/calls.c"), directory.join("calls"));
    // Rust needs this compiler for linking.
    let status = Process::new("cc").args(["-w", "-pthread", source, "-o"]).arg(&program).arg("-lrt").status();
    assert!(status.expect("a C compiler").success());
    Some(program)
}

fn simulate(command: &Command) -> Program {
    finish(Program::launch(command, 1, 0).expect("a program that can run"))
}

fn finish(mut program: Program) -> Program {
    program.run(0);
    while let Some(next_ns) = program.next_deadline_ns().filter(|next_ns| *next_ns < CASE_NS_MAX) {
        program.run(next_ns);
    }
    program
}

#[test]
fn calls_return_what_they_return_natively() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some(calls) = compile(directory.path()) else { return };
    let names =
        String::from_utf8(Process::new(&calls).output().expect("it runs").stdout).expect("valid UTF-8");
    assert!(names.lines().count() > 15, "{names}");
    for name in names.lines() {
        let directories = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
        let [native, first, second] =
            directories.each_ref().map(|own| Command::new(&calls).arg(name).directory(own.path()));
        let native = native.to_process().output().expect("it runs");
        assert!(native.status.success() && !native.stdout.is_empty(), "{name}: {native:?}");
        let [mut first, second] = [first, second].map(|command| simulate(&command));
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace("xxxxxxxx", "");
        assert_eq!(text(&first.take_output()), text(&native.stdout), "{name}");
        assert_eq!(first.end(), Some(&End::Exited(0)), "{name}");
        assert!(!first.was_interrupted(), "{name}");
        assert_eq!(
            (first.digest(), first.turns()),
            (second.digest(), second.turns()),
            "{name} is not reproducible"
        );
    }
}

#[test]
fn what_is_unsupported_ends_the_program_and_is_named() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some(calls) = compile(directory.path()) else { return };
    for (name, expected) in [("ptrace", "the system call ptrace"), ("stop", "job control")] {
        let program = simulate(&Command::new(&calls).arg(name));
        assert!(program.unsupported().is_some_and(|what| what.starts_with(expected)), "{program:?}");
        assert!(matches!(program.end(), Some(End::Stuck(_))));
    }
}

#[test]
fn a_loop_that_counts_makes_the_same_rounds_once_it_is_expected() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some(calls) = compile(directory.path()) else { return };
    let run = |loops: &[_]| {
        let mut program = Program::launch(&Command::new(&calls).arg("counting"), 1, 0).expect("it starts");
        program.expect_loops(loops);
        finish(program)
    };
    let first = run(&[]);
    let Some(Cutoff::Loop(found)) = first.cutoff().cloned() else { panic!("{first:?}") };
    assert_eq!(first.preemption().expect("a pause").stack[0], "counting_loops");
    let [mut second, mut third] = [(); 2].map(|()| run(std::slice::from_ref(&found)));
    assert_eq!((second.end(), second.was_interrupted()), (Some(&End::Exited(0)), false));
    assert_eq!(second.take_output(), third.take_output());
}

#[test]
fn a_computation_that_restores_its_flags_survives_the_check_for_a_spin_loop() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some(calls) = compile(directory.path()) else { return };
    let ends =
        ["0", "1", "2"].map(|way| simulate(&Command::new(&calls).arg("flags").arg(way)).end().cloned());
    assert_eq!(ends, [const { Some(End::Exited(0)) }; 3]);
}

#[test]
fn random_numbers_of_the_cpu_follow_from_the_seed() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some(calls) = compile(directory.path()) else { return };
    let [first, again, other] = [1, 1, 2].map(|seed| {
        let program = Program::launch(&Command::new(&calls).arg("random"), seed, 0).expect("it starts");
        String::from_utf8(finish(program).take_output()).expect("valid UTF-8")
    });
    assert!(first.starts_with("f0c70f 1 "), "{first}");
    assert_eq!(first, again);
    assert!(
        first.split(' ').zip(other.split(' ')).skip(2).all(|(one, other)| one != other),
        "{first}{other}"
    );
}
