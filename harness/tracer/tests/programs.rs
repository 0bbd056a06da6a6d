//! Tests programs in simulated time, using this multithreaded test binary and standard Linux utilities.

#![expect(clippy::disallowed_methods, reason = "the software under test reads wall clocks")]
#![expect(clippy::disallowed_types, reason = "the software under test iterates over hash maps")]

mod common;

use std::collections::HashMap;
use std::io::{BufRead, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use squall_tracer::{Command, EPOCH_S, End, LaunchError, Program};

use common::can_run;

const MS: u64 = 1_000_000;
const PATH: &str = "/usr/local/bin:/usr/bin:/bin";

/// Runs a program until it exits or waits only for input. Returns its output, the final time and its exit reason.
fn run(command: &Command, seed: u64) -> (String, u64, Option<End>) {
    let mut program = Program::launch(command, seed, 0).expect("a program that can run");
    let mut now_ns = 0;
    program.run(now_ns);
    while let Some(next_ns) = program.next_deadline_ns() {
        now_ns = next_ns.max(now_ns);
        program.run(now_ns);
    }
    let text = [program.take_output(), program.take_errors()].concat();
    (String::from_utf8(text).expect("valid UTF-8"), now_ns, program.end().cloned())
}

fn shell(script: &str) -> Command {
    Command::new("/bin/sh").arg("-c").arg(script).env("PATH", PATH)
}

/// Returns a command that runs one of this file's functions as a separate program.
fn own(function: &str) -> Command {
    let program = std::env::current_exe().expect("a test program");
    Command::new(program).arg("--exact").arg("as_program").arg("--nocapture").env("FUNCTION", function)
}

/// The entry point for the test programs below. It does nothing when run as a normal test.
#[test]
fn as_program() {
    match std::env::var("FUNCTION").as_deref() {
        Ok("threads") => threads(),
        Ok("lines") => lines(),
        Ok("computes") => computes(),
        Ok("crashes") => crashes(),
        _ => {}
    }
}

/// Spawns threads that race on a channel, sleep, and print in hash map order.
fn threads() {
    let began = Instant::now();
    let (sender, receiver) = mpsc::channel();
    for thread in 0..8_u64 {
        let sender = sender.clone();
        std::thread::spawn(move || {
            for round in 0..5 {
                std::thread::sleep(Duration::from_millis(1 + thread * round % 3));
                sender.send((thread, round)).expect("a receiver");
            }
        });
    }
    drop(sender);
    let mut seen: HashMap<u64, Vec<u64>> = HashMap::new();
    for (thread, round) in receiver {
        print!("{thread}{round} ");
        seen.entry(thread).or_default().push(round);
    }
    println!("{:?} after {} ms", seen.keys().collect::<Vec<_>>(), began.elapsed().as_millis());
}

/// Replies to each input line after one second.
fn lines() {
    for line in std::io::stdin().lock().lines() {
        std::thread::sleep(Duration::from_secs(1));
        println!("got {}", line.expect("valid UTF-8"));
        std::io::stdout().flush().expect("a pipe");
    }
}

/// Counts in a loop, without a system call, until another thread has run.
fn computes() {
    static HAS_RUN: AtomicBool = AtomicBool::new(false);
    let other = std::thread::spawn(|| {
        println!("the other thread ran");
        HAS_RUN.store(true, Ordering::Relaxed);
    });
    let mut rounds = 0_u64;
    while !HAS_RUN.load(Ordering::Relaxed) {
        rounds = std::hint::black_box(rounds + 1);
    }
    other.join().expect("it does not panic");
}

/// Dies from a signal while another thread is sleeping.
fn crashes() {
    std::thread::spawn(|| std::thread::sleep(Duration::from_secs(1_000)));
    std::thread::sleep(Duration::from_millis(5));
    std::process::abort();
}

#[test]
fn time_passes_only_while_a_program_waits() {
    if !can_run() {
        return;
    }
    let began = SystemTime::now();
    let (text, now_ns, end) = run(&shell("date +%s; sleep 3600; date +%s"), 1);
    assert_eq!(text, format!("{EPOCH_S}\n{}\n", EPOCH_S + 3600));
    assert!((3_600_000..3_600_100).contains(&(now_ns / MS)), "{now_ns}");
    assert_eq!(end, Some(End::Exited(0)));
    assert!(began.elapsed().expect("a clock that goes on") < Duration::from_mins(10));
    assert!(SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970").as_secs() > EPOCH_S);
}

#[test]
fn threads_run_in_the_same_order_in_every_run() {
    if !can_run() {
        return;
    }
    let (first, ..) = run(&own("threads"), 7);
    assert!(first.contains("after"), "{first}");
    for _ in 0..5 {
        assert_eq!(run(&own("threads"), 7).0, first);
    }
    assert_ne!(run(&own("threads"), 8).0, first, "another seed gives another order of the hash map");
}

#[test]
fn a_program_reads_its_input_when_it_arrives() {
    if !can_run() {
        return;
    }
    let mut program = Program::launch(&own("lines"), 1, 0).expect("a program that can run");
    program.run(0);
    program.take_output();
    assert_eq!(program.next_deadline_ns(), None, "it waits for input");
    program.write_input(b"a line\n");
    program.run(5_000 * MS);
    let answered_ns = program.next_deadline_ns().expect("it sleeps");
    assert_eq!(answered_ns / MS, 6_000);
    program.run(answered_ns - 1);
    assert_eq!(program.take_output(), b"");
    program.run(answered_ns);
    assert_eq!(program.take_output(), b"got a line\n");
}

#[test]
fn a_shell_waits_for_its_children() {
    if !can_run() {
        return;
    }
    let script =
        "for i in 1 2 3; do (sleep $i; echo $i) & done; wait; (exit 7); echo $? $$; sleep 1 | cat; exit 3";
    let (text, now_ns, end) = run(&shell(script), 1);
    assert_eq!(text, "1\n2\n3\n7 2\n");
    assert_eq!((now_ns / MS, end), (4_000, Some(End::Exited(3))));
}

#[test]
fn a_long_computation_is_interrupted_and_reported() {
    if !can_run() {
        return;
    }
    let mut program = Program::launch(&own("computes"), 1, 0).expect("a program that can run");
    let mut now_ns = 0;
    while program.end().is_none() {
        program.run(now_ns);
        now_ns = program.next_deadline_ns().unwrap_or(now_ns);
    }
    assert!(program.was_interrupted());
    assert!(String::from_utf8_lossy(&program.take_output()).contains("the other thread ran"));
}

#[test]
fn the_end_of_a_program_is_reported() {
    if !can_run() {
        return;
    }
    assert_eq!(run(&own("crashes"), 1).2, Some(End::Killed(6)));
    assert_eq!(run(&shell("kill -9 $$"), 1).2, Some(End::Killed(9)));
}

#[test]
fn a_program_that_cannot_start_is_an_error() {
    if !can_run() {
        return;
    }
    let error = |command: Command| Program::launch(&command, 1, 0).expect_err("no such program").to_string();
    assert_eq!(
        error(Command::new("/no/such/program")),
        "cannot start /no/such/program: No such file or directory (os error 2)"
    );
    assert_eq!(
        error(Command::new("true").directory("/no/such/directory")),
        "cannot start true: its directory /no/such/directory: No such file or directory (os error 2)"
    );
    assert!(matches!(Program::launch(&Command::new("a\0b"), 1, 0), Err(LaunchError::ZeroByte { .. })));
}

#[test]
fn nothing_is_left_when_a_program_is_dropped() {
    if !can_run() {
        return;
    }
    let command =
        shell("(sleep 1000 & sleep 1000) & echo started; sleep 1000").env("MARK", "squall-left-behind");
    let mut program = Program::launch(&command, 1, 0).expect("a program that can run");
    program.run(0);
    assert_eq!(program.take_output(), b"started\n");
    let marked = || {
        let processes = std::fs::read_dir("/proc").expect("a directory").flatten();
        let environments = processes.filter_map(|process| std::fs::read(process.path().join("environ")).ok());
        environments.filter(|text| text.windows(18).any(|part| part == b"squall-left-behind")).count()
    };
    assert!(marked() >= 3, "{}", marked());
    drop(program);
    assert_eq!(marked(), 0);
}

#[test]
fn a_program_that_uses_too_much_memory_is_ended() {
    if !can_run() {
        return;
    }
    let in_one_turn = "$x .= 'y' x 1000 while 1";
    let in_many_turns = "while (1) { $x .= 'y' x 200000; select(undef, undef, undef, 0.001) }";
    for script in [in_one_turn, in_many_turns] {
        let command = Command::new("perl").arg("-e").arg(script).env("PATH", PATH).memory_max(100 << 20);
        let mut program = Program::launch(&command, 1, 0).expect("it starts");
        for now_ms in 0.. {
            program.run(now_ms * MS);
            if program.end().is_some() {
                break;
            }
        }
        assert_eq!(program.end(), Some(&End::Stuck("it uses more than 100 MB of memory".into())), "{script}");
    }
}

/// With Nagle's algorithm, a small segment's arrival would depend on when the peer acknowledges the previous one.
#[test]
fn sockets_send_everything_at_once() {
    if !can_run() {
        return;
    }
    let script = "socket(L, AF_INET, SOCK_STREAM, 0); bind(L, sockaddr_in(0, INADDR_LOOPBACK)); listen(L, 1);
        socket(C, AF_INET, SOCK_STREAM, 0); connect(C, getsockname(L)); accept(A, L);
        print join ' ', map { unpack 'i', getsockopt($_, 6, 1) } (C, A);";
    let command = Command::new("perl").arg("-MSocket").arg("-e").arg(script).env("PATH", PATH);
    let mut program = Program::launch(&command, 1, 0).expect("it starts");
    program.run(0);
    assert_eq!(String::from_utf8(program.take_output()).as_deref(), Ok("1 1"));
}

/// The kernel measures round trips and idle times in real time.
#[test]
fn the_statistics_of_a_connection_show_no_real_time() {
    if !can_run() {
        return;
    }
    // The fields are the state, the time since the last data, the round-trip time and the received bytes.
    let script = "socket(L, AF_INET, SOCK_STREAM, 0); bind(L, sockaddr_in(0, INADDR_LOOPBACK)); listen(L, 1);
        socket(C, AF_INET, SOCK_STREAM, 0); connect(C, getsockname(L)); accept(A, L);
        syswrite(C, 'abc'); sysread(A, $data, 3); $sum += $_ for 1 .. 500_000;
        print join ' ', unpack '@0 C @52 L @68 L @128 Q', getsockopt(A, 6, 11);
        pipe(R, W); print ' ', defined getsockopt(R, 6, 11) ? 'answered' : $! + 0;";
    let command = Command::new("perl").arg("-MSocket").arg("-e").arg(script).env("PATH", PATH);
    let mut program = Program::launch(&command, 1, 0).expect("it starts");
    program.run(0);
    assert_eq!(String::from_utf8(program.take_output()), Ok(format!("1 0 1000 3 {}", libc::ENOTSOCK)));
}
