//! Runs with the same seed see the same time and randomness, within and across processes. Threads outside a run see
//! real time and randomness.
#![cfg(target_os = "linux")]
#![expect(clippy::disallowed_methods, reason = "the software under test reads wall clocks")]
#![expect(clippy::disallowed_types, reason = "the software under test iterates over hash maps")]

use std::cell::RefCell;
use std::collections::HashMap;
use std::io::Write;
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use squall_libc_shim::{EPOCH_S, Run, self_check, set_time};

/// Generates random numbers and reads clocks through every API that Rust software commonly uses.
fn observe() -> String {
    let order: Vec<u32> = (0..12).map(|key| (key, ())).collect::<HashMap<_, _>>().into_keys().collect();
    let mut bytes = [0; 13];
    getrandom::fill(&mut bytes).expect("random bytes");
    format!(
        "{order:?} {:x} {bytes:x?} {:x} {:?} {:?}",
        rand::random::<u64>(),
        by_number(),
        Instant::now(),
        SystemTime::now()
    )
}

/// Generates a random number through `syscall`, like getrandom 0.2, which rand 0.8 and ring use.
fn by_number() -> u64 {
    let mut number = 0_u64;
    // SAFETY: the system call writes eight bytes.
    let written = unsafe { libc::syscall(libc::SYS_getrandom, &raw mut number, size_of::<u64>(), 0) };
    assert_eq!(written, 8);
    number
}

/// Returns the time and randomness that a run sees at its start and one second later. Uses a fresh thread.
fn run(seed: u64) -> String {
    let observed = thread::spawn(move || {
        let _run = Run::enter(seed);
        let start = observe();
        set_time(Duration::from_secs(1), -3_000_000);
        format!("{start}\n{}", observe())
    });
    observed.join().expect("a run")
}

#[test]
fn the_program_calls_the_replaced_functions() {
    assert_eq!(self_check(), Ok(()));
}

#[test]
fn runs_of_a_seed_are_equal_with_other_runs_between_them() {
    let first = run(7);
    for other in [8, 9] {
        assert_ne!(run(other), first);
        assert_eq!(run(7), first);
    }
}

#[test]
fn runs_of_a_seed_are_equal_in_two_processes() {
    const CHILD: &str = "SQUALL_STILL_CHILD";
    if std::env::var_os(CHILD).is_some() {
        write!(std::io::stdout(), "<<{}>>", run(7)).expect("the parent reads the output");
        return;
    }
    let name = "runs_of_a_seed_are_equal_in_two_processes";
    let child = Command::new(std::env::current_exe().expect("this program"))
        .args(["--exact", name, "--nocapture"])
        .env(CHILD, "1")
        .output()
        .expect("this program runs again");
    let output = String::from_utf8(child.stdout).expect("valid UTF-8");
    let (_, observed) = output.split_once("<<").expect("the run of the child");
    assert_eq!(observed.split_once(">>").expect("the whole run").0, run(7));
}

#[test]
fn other_threads_have_real_time_and_randomness_during_a_run() {
    let _run = Run::enter(7);
    let other = thread::spawn(|| {
        let (began, random) = (Instant::now(), by_number());
        thread::sleep(Duration::from_millis(2));
        assert!(began.elapsed() >= Duration::from_millis(2), "a real sleep takes real time");
        assert_ne!(by_number(), random);
        assert_ne!(rand::random::<u64>(), rand::random::<u64>());
        SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs()
    });
    let real_s = other.join().expect("a thread");
    assert!(real_s > EPOCH_S + 365 * 86_400, "the real clock shows {real_s}, long after the simulated one");
}

#[test]
fn a_thread_that_left_its_run_has_real_time_and_randomness() {
    let draw = || {
        let _run = Run::enter(7);
        by_number()
    };
    assert_eq!(draw(), draw());
    assert_ne!(by_number(), by_number());
    assert!(SystemTime::now() > UNIX_EPOCH + Duration::from_secs(EPOCH_S + 365 * 86_400));
}

#[test]
fn clocks_show_the_time_that_was_set() {
    let _run = Run::enter(7);
    let (start, wall) = (Instant::now(), UNIX_EPOCH + Duration::from_secs(EPOCH_S));
    set_time(Duration::from_mins(1), 2_000_000);
    assert_eq!(start.elapsed(), Duration::from_mins(1));
    assert_eq!(SystemTime::now().duration_since(wall).expect("later").as_secs(), 62);
    set_time(Duration::from_mins(1), -90_000_000);
    assert_eq!(wall.duration_since(SystemTime::now()).expect("earlier").as_secs(), 29);
    set_time(Duration::from_secs(30), 0);
    assert!(start.elapsed() > Duration::from_mins(1), "Instant never goes back");
}

#[test]
fn random_numbers_do_not_depend_on_how_many_earlier_steps_drew() {
    let second_step = |draws| {
        let _run = Run::enter(7);
        for _ in 0..draws {
            by_number();
        }
        set_time(Duration::from_millis(1), 0);
        by_number()
    };
    assert_eq!(second_step(1), second_step(5));
    let _run = Run::enter(7);
    set_time(Duration::from_millis(1), 0);
    let of_one_host = by_number();
    set_time(Duration::from_millis(1), 5);
    assert_ne!(by_number(), of_one_host, "hosts with different clocks draw different numbers in one step");
}

/// Loops that wait for an hour of simulated time must terminate.
#[test]
fn loops_that_wait_for_a_time_end() {
    const HOUR: Duration = Duration::from_hours(1);
    let real = thread::spawn(Instant::now).join().expect("a thread");
    let _run = Run::enter(7);
    let start = Instant::now();
    while start.elapsed() < Duration::from_millis(1) {}
    while start.elapsed() < HOUR {
        thread::sleep(Duration::from_secs(1));
    }
    // These waits take real time in the kernel, so use ten milliseconds instead of an hour.
    let (_sender, receiver) = mpsc::channel::<()>();
    let start = Instant::now();
    assert!(receiver.recv_timeout(Duration::from_millis(10)).is_err());
    assert!(start.elapsed() >= Duration::from_millis(10));
    let real = thread::spawn(move || real.elapsed()).join().expect("a thread");
    assert!((Duration::from_millis(10)..Duration::from_mins(1)).contains(&real), "{real:?}");
}

#[test]
#[should_panic(expected = "a thread belongs to one run at a time")]
fn a_run_within_a_run_panics() {
    let _outer = Run::enter(7);
    let _inner = Run::enter(8);
}

/// Threads enter and leave runs while others start, exit, wait for locks, and read time and randomness during teardown.
#[test]
fn many_threads_enter_and_leave_runs() {
    struct AtEnd;
    impl Drop for AtEnd {
        fn drop(&mut self) {
            assert!(Instant::now().elapsed() < Duration::from_mins(1));
            assert_ne!(by_number(), by_number());
        }
    }
    thread_local!(static AT_END: RefCell<Option<AtEnd>> = const { RefCell::new(None) });
    let expected = run(7);
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                for _ in 0..20 {
                    AT_END.set(Some(AtEnd));
                    assert_eq!(run(7), expected);
                    assert_ne!(by_number(), by_number());
                }
            });
        }
    });
}
