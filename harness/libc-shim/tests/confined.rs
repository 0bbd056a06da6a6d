//! Tests the unsafe parts of confined runs: system call buffers, libc locks and frozen threads.
#![cfg(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static")))]

mod common;

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::{Cell, UnsafeCell};
use std::fs::File;
use std::io::{IoSlice, IoSliceMut, Read, Write};
use std::net::UdpSocket;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use squall_libc_shim::{Confinement, Process, Run, Stall, confine};

use common::{STACK_BYTES, one_host};

/// An allocator that hangs on demand and detects reentrant calls.
struct HangingAllocator;

#[global_allocator]
static ALLOCATOR: HangingAllocator = HangingAllocator;
static WAS_ENTERED_TWICE: AtomicBool = AtomicBool::new(false);

thread_local! {
    static MUST_GET_STUCK: Cell<bool> = const { Cell::new(false) };
        static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
    static IS_STUCK: Cell<bool> = const { Cell::new(false) };
}

// SAFETY: all memory comes from the system allocator.
unsafe impl GlobalAlloc for HangingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        WAS_ENTERED_TWICE.fetch_or(IS_STUCK.get(), Relaxed);
        IS_STUCK.set(MUST_GET_STUCK.take());
        while std::hint::black_box(&IS_STUCK).get() {}
        // SAFETY: the caller's layout is forwarded unchanged.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, address: *mut u8, layout: Layout) {
        // SAFETY: the system's allocator has returned this memory.
        unsafe { System.dealloc(address, layout) }
    }
}

/// Runs a function inside a node. Returns its result, or `None` if it does not finish within 100 ms of simulated time.
fn in_node<T: Send + 'static>(software: fn() -> T) -> Result<Option<T>, Stall> {
    let mut rules = Confinement::default();
    rules.stall_max = Duration::from_secs(2);
    confine(rules, STACK_BYTES, || {
        let _run = Run::enter(1);
        let mut hosts = one_host();
        let result = Rc::new(Cell::new(None));
        let reported = Rc::clone(&result);
        let mut process = Process::start(0, 0, Box::new(move || reported.set(Some(software()))));
        for now_ms in 0..100 {
            squall_libc_shim::heartbeat();
            hosts.begin_step(now_ms);
            process.run(now_ms);
        }
        assert_eq!(squall_libc_shim::escape(), None);
        result.take()
    })
}

/// Makes system calls that take `iovec`s, socket addresses and arrays, and returns their results.
fn use_memory_of_calls() -> std::io::Result<Vec<String>> {
    let mut seen = Vec::new();
    let path = std::env::temp_dir().join(format!("squall-confined-{}", std::process::id()));
    let mut file = File::options().read(true).write(true).create_new(true).open(&path)?;
    let written = file.write_vectored(&[IoSlice::new(b"abc"), IoSlice::new(b"defg")])?;
    file.write_at(b"X", 1)?;
    let mut bytes = [0; 4];
    file.read_at(&mut bytes, 1)?;
    seen.push(format!("{written} {bytes:?} {}", file.metadata()?.len()));
    std::fs::remove_file(&path)?;

    let (mut one, mut other) = UnixStream::pair()?;
    one.write_all(b"hello")?;
    let mut entries =
        [&one, &other].map(|end| libc::pollfd { fd: end.as_raw_fd(), events: libc::POLLIN, revents: 0 });
    // SAFETY: there are two entries.
    let ready = unsafe { libc::poll(entries.as_mut_ptr(), 2, 50) };
    seen.push(format!("{ready} {:?}", entries.map(|entry| entry.revents)));
    let (mut first, mut second) = ([0; 2], [0; 8]);
    let count = other.read_vectored(&mut [IoSliceMut::new(&mut first), IoSliceMut::new(&mut second)])?;
    seen.push(format!("{count} {first:?} {second:?}"));

    // SAFETY: each event pointer is valid for one event.
    unsafe {
        let poller = libc::epoll_create1(0);
        for (end, mark) in [(&one, 1), (&other, 2)] {
            let mut event = libc::epoll_event { events: (libc::EPOLLOUT | libc::EPOLLET) as u32, u64: mark };
            libc::epoll_ctl(poller, libc::EPOLL_CTL_ADD, end.as_raw_fd(), &raw mut event);
        }
        for _ in 0..3 {
            let mut event = libc::epoll_event { events: 0, u64: 0 };
            let count = libc::epoll_wait(poller, &raw mut event, 1, 0);
            seen.push(format!("{count} {}", { event.u64 }));
        }
        libc::close(poller);
    }

    let (sender, receiver) = (UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?);
    sender.connect(receiver.local_addr()?)?;
    let mut piece = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    // SAFETY: a zeroed message is valid, and each has one `iovec`. The received message has a buffer for its name.
    unsafe {
        let mut messages: [libc::mmsghdr; 2] = std::mem::zeroed();
        for message in &mut messages {
            message.msg_hdr.msg_iov = &raw mut piece;
            message.msg_hdr.msg_iovlen = 1;
        }
        let sent = libc::sendmmsg(sender.as_raw_fd(), messages.as_mut_ptr(), 2, 0);
        let mut name = [0_u8; 32];
        let mut message =
            libc::msghdr { msg_name: name.as_mut_ptr().cast(), msg_namelen: 32, ..messages[0].msg_hdr };
        let received = libc::recvmsg(receiver.as_raw_fd(), &raw mut message, 0);
        let is_of_sender = name[2..4] == sender.local_addr()?.port().to_be_bytes();
        seen.push(format!(
            "{sent} {} {received} {} {is_of_sender}",
            messages[1].msg_len, message.msg_namelen
        ));
    }
    let (count, from) = receiver.recv_from(&mut second)?;
    seen.push(format!("{count} {second:?} {}", from.port() == sender.local_addr()?.port()));
    Ok(seen)
}

#[test]
fn calls_use_their_memory_as_the_kernel_does() {
    let simulated = in_node(use_memory_of_calls).expect("no stall").expect("an end").expect("no error");
    assert_eq!(simulated, use_memory_of_calls().expect("no error"));
}

#[test]
fn a_thread_that_waits_for_a_mutex_of_c_lets_its_holder_run() {
    struct Lock(UnsafeCell<libc::pthread_mutex_t>);
    // SAFETY: a pthread mutex can be shared between threads.
    unsafe impl Sync for Lock {}
    static LOCK: Lock = Lock(UnsafeCell::new(libc::PTHREAD_MUTEX_INITIALIZER));

    fn hold() {
        // SAFETY: the mutex is initialised, and the thread that has locked it unlocks it.
        unsafe {
            libc::pthread_mutex_lock(LOCK.0.get());
            thread::sleep(Duration::from_millis(10));
            libc::pthread_mutex_unlock(LOCK.0.get());
        }
    }

    let contend = || [thread::spawn(hold), thread::spawn(hold)].map(|holder| holder.join().is_ok());
    assert_eq!(in_node(contend), Ok(Some([true, true])));
}

#[test]
fn a_thread_is_frozen_within_the_allocator_without_entering_it_again() {
    #[inline(never)]
    fn allocate() {
        MUST_GET_STUCK.set(true);
        std::hint::black_box(Box::new(1));
    }

    let place = in_node(allocate).expect_err("a stall").place;
    assert!(place.contains("confined"), "{place}");
    assert!(!WAS_ENTERED_TWICE.load(Relaxed));
}

const PAGE: usize = 4_096;

/// Creates a durable four-page file, and maps some of its pages with `MAP_SHARED`.
fn map(name: &str, first: usize, pages: usize, access: i32) -> *mut u8 {
    let file =
        File::options().read(true).write(true).create(true).truncate(false).open(name).expect("a file");
    file.set_len(4 * PAGE as u64).and_then(|()| file.sync_all()).expect("a sync");
    let offset = i64::try_from(first * PAGE).expect("a small file");
    // SAFETY: the kernel chooses a free address.
    unsafe {
        libc::mmap(std::ptr::null_mut(), pages * PAGE, access, libc::MAP_SHARED, file.as_raw_fd(), offset)
            .cast()
    }
}

/// Runs `software`, then simulates a power loss. Returns the first byte of each page of `/data/a`.
fn after_power_loss(software: fn()) -> Vec<u8> {
    let run = || {
        let (_run, mut hosts) = (Run::enter(1), one_host());
        hosts.add("n1", Box::new(|| Box::pin(async { Ok(()) })));
        let mut run = |main: Box<dyn FnOnce()>, from_ms: u64| {
            let mut process = Process::start(0, from_ms, main);
            for now_ms in from_ms..from_ms + 50 {
                hosts.begin_step(now_ms);
                process.run(now_ms);
            }
            process.write_back();
            hosts.stop(0, Some(squall_host::Loss::Unsynced));
            hosts.start(0, from_ms + 50);
        };
        run(Box::new(software), 0);
        let bytes = Rc::new(Cell::new(Vec::new()));
        let read = Rc::clone(&bytes);
        run(Box::new(move || read.set(std::fs::read("/data/a").expect("the file"))), 50);
        bytes.take().into_iter().step_by(PAGE).collect()
    };
    confine(Confinement::default(), STACK_BYTES, run).expect("no stall")
}

#[test]
fn msync_covers_what_the_kernel_maps_in_its_range() {
    const WRITABLE: i32 = libc::PROT_READ | libc::PROT_WRITE;
    /// Fills `pages` pages of the mapping at `start`, and syncs the pages in `synced`.
    ///
    /// # Safety
    ///
    /// The pages must be mapped for writing.
    unsafe fn store(start: *mut u8, pages: usize, synced: std::ops::Range<usize>) {
        // SAFETY: the caller guarantees that the pages are writable.
        unsafe {
            start.write_bytes(7, pages * PAGE);
            assert_eq!(
                libc::msync(start.add(synced.start * PAGE).cast(), synced.len() * PAGE - 1, libc::MS_SYNC),
                0
            );
        }
    }
    // SAFETY: each case writes only to memory that it has mapped.
    let cases: [(fn(), [u8; 4]); 4] = unsafe {
        [
            (|| store(map("/data/a", 1, 3, WRITABLE), 3, 1..2), [0, 0, 7, 0]),
            (
                || {
                    let start = map("/data/a", 0, 2, libc::PROT_READ);
                    libc::mprotect(start.cast(), 2 * PAGE, WRITABLE);
                    store(start, 2, 0..2);
                },
                [7, 7, 0, 0],
            ),
            (
                || {
                    let start = libc::mremap(
                        map("/data/a", 0, 1, WRITABLE).cast(),
                        PAGE,
                        4 * PAGE,
                        libc::MREMAP_MAYMOVE,
                    );
                    store(start.cast(), 4, 2..4);
                },
                [0, 0, 7, 7],
            ),
            (
                || {
                    // The address now maps a different file.
                    let (start, used) = (map("/data/a", 0, 1, WRITABLE), map("/data/z", 0, 1, WRITABLE));
                    libc::mremap(start.cast(), PAGE, PAGE, libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED, used);
                    store(used, 1, 0..1);
                },
                [7, 0, 0, 0],
            ),
        ]
    };
    for (software, expected) in cases {
        assert_eq!(after_power_loss(software), expected);
    }
}

/// Allocating here would recurse forever if an allocator made such a call during initialization.
#[test]
fn a_call_outside_of_runs_allocates_nothing_although_its_argument_looks_like_a_descriptor() {
    let before = ALLOCATIONS.get();
    for high_bits in 0..=0x7f_i64 {
        // SAFETY: the call writes no byte.
        unsafe { libc::syscall(libc::SYS_getcwd, high_bits << 24, 0) };
    }
    assert_eq!(ALLOCATIONS.get(), before);
}

#[test]
fn a_static_variable_inside_a_method_is_named_after_a_change() {
    use std::sync::atomic::{AtomicU32, Ordering};
    trait Counted {
        fn count(&self);
    }
    impl Counted for String {
        fn count(&self) {
            static CALLS: AtomicU32 = AtomicU32::new(0);
            CALLS.fetch_add(1, Ordering::Relaxed);
        }
    }
    let before = squall_libc_shim::StaticVariables::now();
    String::new().count();
    let changed = before.changed(&[env!("CARGO_CRATE_NAME")]);
    assert!(changed.contains(&"alloc::string::String::count::CALLS".into()), "{changed:?}");
}
