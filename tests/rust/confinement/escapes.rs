//! A node that accesses the real machine makes the verdict unknown, unless the trial allows it. So does a setup error.

use std::cell::Cell;
use std::io::Write;
use std::rc::Rc;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use squall::checker::Violation;
use squall::prelude::*;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};

use super::{Served, Servers, assert_valid, is_alone, servers, shown, unknown_reason};

#[test]
fn a_file_that_was_opened_outside_the_node_is_an_escape() {
    let log = Arc::new(tempfile::NamedTempFile::new().expect("a file"));
    let path = log.path().to_owned();
    let trial = servers(1, async move |_| Ok(log.as_file().write_all(b"x")?));
    let outcome = trial.run();
    let expected = format!("n1 escapes the simulation: it writes to the real file {}, in ", path.display());
    assert!(unknown_reason(&outcome).starts_with(&expected), "{:?}", outcome.remarks);
    assert!(
        unknown_reason(&outcome).contains("escapes") && unknown_reason(&outcome).contains(".allow_escape(")
    );
    assert_eq!(std::fs::read(&path).expect("the file"), b"");
    let trial = trial.allow_escape(&path);
    assert_valid(&trial.run());
    assert_eq!(std::fs::read(&path).expect("the file"), b"x");
}

#[test]
fn real_files_can_be_read_and_only_allowed_ones_change() {
    let directory = tempfile::tempdir().expect("a directory");
    let (prepared, log) = (directory.path().join("prepared"), directory.path().join("log"));
    std::fs::write(&prepared, "old").expect("a file");
    let paths = [prepared.clone(), log.clone()];
    let trial = servers(1, async move |context: NodeContext| {
        context.show("manifest", std::fs::read_to_string("Cargo.toml")?.contains("[workspace]"));
        for path in &paths {
            std::fs::OpenOptions::new().create(true).append(true).open(path)?.write_all(b"new")?;
            context.show("text", std::fs::read_to_string(path)?);
        }
        Ok(())
    });
    assert_eq!(shown(&trial.allow_escape(&log).run()), ["manifest = true", "text = oldnew", "text = new"]);
    assert_eq!([prepared, log].map(|path| std::fs::read_to_string(path).expect("a file")), ["old", "new"]);
}

#[test]
fn a_data_file_from_a_real_run_is_an_escape() {
    let outcome =
        servers(1, async |_| Ok(std::fs::OpenOptions::new().append(true).open("Cargo.toml").map(drop)?))
            .run();
    assert!(unknown_reason(&outcome).contains("changes Cargo.toml, which also exists on the real disk"));
}

#[test]
fn nodes_share_the_thread_of_checks_that_may_read_their_thread_local_variables() {
    thread_local!(static LEADERS: Cell<u32> = const { Cell::new(0) });
    struct Probed(bool);
    impl System for Probed {
        type Client = ();

        fn nodes(&self) -> Vec<NodeName> {
            NodeName::numbered(2)
        }

        async fn serve(self: Rc<Self>, _: NodeContext) -> Served {
            Ok(LEADERS.set(LEADERS.get() + u32::from(self.0)))
        }

        fn probe(&self) -> Result<(), Violation> {
            if LEADERS.get() < 2 { Ok(()) } else { Err(Violation::new("leaders", "two", "two leaders")) }
        }
    }
    let probed = |leads| {
        trial(move || Probed(leads), workloads::none()).nemesis("none").duration(Duration::from_millis(100))
    };
    let outcome = probed(true).run();
    assert_eq!(outcome.violations[0].message, "two leaders");
    assert!(
        outcome.remarks.iter().any(|note| note.contains("so they run on one thread")),
        "{:?}",
        outcome.remarks
    );
    assert_valid(&probed(true).allow_escape("thread-local").run());
    assert_valid(&probed(false).run());
    assert_valid(&servers(1, async |_| Ok(LEADERS.set(1))).run());
}

#[test]
fn a_thread_local_variable_inside_a_method_is_an_escape() {
    trait Counted {
        fn count(&self, step: u32) -> u32;
    }
    struct Probed(bool);
    impl Probed {
        fn count(step: u32) -> u32 {
            thread_local!(static OF_TYPE: Cell<u32> = const { Cell::new(0) });
            OF_TYPE.replace(OF_TYPE.get() + step)
        }
    }
    // The symbol of this variable begins with the standard library's type.
    impl Counted for String {
        fn count(&self, step: u32) -> u32 {
            thread_local!(static OF_TRAIT: Cell<u32> = const { Cell::new(0) });
            OF_TRAIT.replace(OF_TRAIT.get() + step)
        }
    }
    impl System for Probed {
        type Client = ();

        fn nodes(&self) -> Vec<NodeName> {
            NodeName::numbered(2)
        }

        async fn serve(self: Rc<Self>, _: NodeContext) -> Served {
            let _ = if self.0 { Self::count(1) } else { String::new().count(1) };
            Ok(())
        }

        fn probe(&self) -> Result<(), Violation> {
            let leaders = Self::count(0) + String::new().count(0);
            if leaders < 2 { Ok(()) } else { Err(Violation::new("leaders", "two", "two leaders")) }
        }
    }
    for is_of_type in [true, false] {
        let probed = trial(move || Probed(is_of_type), workloads::none()).nemesis("none");
        let outcome = probed.duration(Duration::from_millis(100)).run();
        assert_eq!(outcome.violations[0].message, "two leaders");
        assert!(
            outcome.remarks.iter().any(|note| note.contains("so they run on one thread")),
            "{:?}",
            outcome.remarks
        );
    }
}

#[test]
fn an_escape_names_its_method() {
    struct Logger;
    impl Logger {
        async fn append<T: Write>(mut file: T) -> Served {
            Ok(file.write_all(b"x")?)
        }
    }
    let log = Arc::new(tempfile::tempfile().expect("a file"));
    let outcome = servers(1, async move |_| Logger::append(&*log).await).run();
    let place = "in all::rust::confinement::escapes::an_escape_names_its_method::Logger::append.";
    assert!(unknown_reason(&outcome).contains(place), "{:?}", outcome.remarks);
}

#[test]
fn a_program_is_an_escape() {
    let trial = servers(1, async |context: NodeContext| {
        context.show(
            "output",
            String::from_utf8(std::process::Command::new("echo").arg("-n").arg("x").output()?.stdout)?,
        );
        Ok(())
    });
    assert!(unknown_reason(&trial.run()).starts_with("n1 escapes the simulation: it starts a program"));
    assert_eq!(shown(&trial.allow_escape("process").run()), ["output = x"]);
}

#[test]
fn a_node_cannot_replace_the_program_of_the_test() {
    use std::os::unix::process::CommandExt;
    let outcome = servers(1, async |_| Err(std::process::Command::new("false").exec().into())).run();
    assert!(unknown_reason(&outcome).starts_with("n1 escapes the simulation: it starts a program"));
}

#[test]
fn a_socket_that_was_opened_outside_the_node_is_an_escape() {
    let pair = Arc::new(std::os::unix::net::UnixStream::pair().expect("sockets"));
    let outcome = servers(1, async move |_| Ok((&pair.0).write_all(b"x")?)).run();
    assert!(unknown_reason(&outcome).contains("it uses a real socket"));
}

#[test]
fn a_call_that_is_not_simulated_is_named() {
    let outcome = servers(1, async |_| Ok(std::os::unix::fs::symlink("a", "b")?)).run();
    assert!(unknown_reason(&outcome).contains("creates a symbolic link or a device, which is not simulated"));
}

#[test]
fn a_thread_of_the_constructor_is_an_escape() {
    let system = || {
        std::thread::spawn(|| {}).join().expect("a thread");
        Servers(1, async |_| Ok(()))
    };
    let trial = trial(system, workloads::none()).nemesis("none").duration(Duration::from_millis(100));
    assert!(unknown_reason(&trial.run()).contains("starts a thread that Squall does not control"));
    assert_valid(&trial.allow_escape("thread").run());
}

#[test]
fn a_pool_in_a_static_variable_is_named() {
    static POOL: Mutex<Option<mpsc::Sender<()>>> = Mutex::new(None);
    if !is_alone() {
        return;
    }
    let trial = servers(1, async |_| {
        let start = || {
            let (jobs, queue) = mpsc::channel();
            std::thread::spawn(move || queue.iter().count());
            jobs
        };
        Ok(POOL.lock().expect("no panic").get_or_insert_with(start).send(())?)
    });
    assert_valid(&trial.run());
    assert!(unknown_reason(&trial.run()).contains("hands work to a thread from an earlier run"));
}

/// A sans-IO node that calls a function on every tick.
struct Ticking(fn());

impl SansIoNode for Ticking {
    type Spec = workloads::NoWorkload;
    type Message = ();
    type Record = ();

    fn tick(&mut self, _: &mut Io<Self>) {
        self.0();
    }

    fn receive(&mut self, _: u64, (): (), _: &mut Io<Self>) {}

    fn request(&mut self, _: RequestId, (): (), _: &mut Io<Self>) {}

    fn is_leader(&self) -> bool {
        true
    }
}

#[test]
fn a_sans_io_node_has_no_files_sockets_and_threads() {
    let run = |act: fn()| {
        trial(sans_io(1, move |_| Ticking(act)), workloads::none())
            .nemesis("none")
            .duration(Duration::from_millis(100))
            .run()
    };
    assert_valid(&run(|| assert!(std::fs::read("Cargo.toml").is_ok())));
    let cases: [(fn(), &str); 3] = [
        (
            || drop(std::fs::write("no-such-directory/log", "x")),
            "changes the real file no-such-directory/log",
        ),
        (|| drop(std::net::UdpSocket::bind("127.0.0.1:0")), "opens a real socket"),
        (|| drop(std::thread::spawn(|| {})), "starts a thread"),
    ];
    for (act, words) in cases {
        assert!(
            unknown_reason(&run(act)).starts_with(&format!("n1 escapes the simulation: it {words}")),
            "{words}"
        );
    }
}

#[test]
fn an_error_before_the_first_operation_is_a_mistake_in_the_setup() {
    let outcome = servers(1, async |_| Ok(tokio::fs::write("/no/such/directory", "x").await?)).run();
    assert!(unknown_reason(&outcome).starts_with("setup error: at "), "{:?}", outcome.remarks);
}

/// A server that listens only on the loopback address.
struct Hidden;

impl System for Hidden {
    type Client = Hidden;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Served {
        Ok(TcpListener::bind("127.0.0.1:7000").await?.accept().await.map(drop)?)
    }

    async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Hidden, OpError> {
        Ok(Hidden)
    }
}

impl Client<KvSpec> for Hidden {
    async fn invoke(&mut self, _: KvOp) -> Result<KvRet, OpError> {
        TcpStream::connect("n1:7000").await?.read_u8().await?;
        Ok(KvRet::Done)
    }
}

#[test]
fn a_listener_on_the_loopback_address_is_a_mistake_in_the_setup() {
    let outcome =
        trial(|| Hidden, workloads::get_put(1)).clients(2).start_timeout(Duration::from_millis(300)).run();
    assert!(unknown_reason(&outcome).ends_with("Bind 0.0.0.0:7000") && outcome.simulated_us < 400_000);
}

#[test]
#[ignore = "slow: .ci/run"]
fn software_that_keeps_time_from_passing_is_named() {
    let spinning = servers(2, async |context: NodeContext| {
        tokio::time::sleep(Duration::from_millis(5)).await;
        while std::hint::black_box(context.index) == 1 {}
        Ok(())
    });
    let outcome = spinning.stall_limit(Duration::from_secs(1)).run();
    assert!(unknown_reason(&outcome).starts_with("n2 has blocked simulated time for 1 s of wall time, in "));
    assert!(
        unknown_reason(&outcome).contains("escapes") && unknown_reason(&outcome).ends_with(".stall_limit(…)")
    );
}
