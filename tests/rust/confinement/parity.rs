//! Runs the same program natively and on a simulated host, and compares the results. The program is compiled against
//! both tokio's types and those in `squall::host`.

use std::fmt::Debug;
use std::io::{self, Read, Seek, Write};
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use squall::prelude::*;
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt, Interest};

use super::{servers, shown};

/// The recorded results of a program's I/O calls.
#[derive(Default)]
struct Seen {
    results: Vec<String>,
    is_native: bool,
}

impl Seen {
    fn note<T: Debug>(&mut self, name: &str, result: io::Result<T>) {
        self.results.push(format!("{name} = {:?}", result.map_err(|error| error.kind())));
    }
}

/// Waits until a dropped listener stops accepting connections. A process that another test is starting holds a copy of every
/// descriptor until its `exec`, which keeps the socket open.
fn wait_until_closed(address: SocketAddr) {
    let deadline = Instant::now() + Duration::from_mins(1);
    while std::net::TcpStream::connect(address).is_ok() {
        assert!(Instant::now() < deadline, "another process keeps listening on {address}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

macro_rules! common_calls {
    ($name:ident, $($module:ident)::+) => {
        async fn $name(directory: &Path, seen: &mut Seen) -> io::Result<()> {
            use $($module)::+::{fs, net};
            let at = |path: &str| directory.join(path);
            fs::create_dir_all(at("d/empty")).await?;
            fs::write(at("a"), "abc").await?;
            seen.note("a path with ..", fs::read_to_string(at("d/empty/../../a")).await);
            seen.note("canonical", fs::canonicalize(at("d/./../a")).await.map(|path| path.ends_with("a")));
            seen.note("copy", fs::copy(at("a"), at("b")).await);
            seen.note("a file over a directory", fs::rename(at("b"), at("d/empty")).await);
            seen.note("a directory into itself", fs::rename(at("d"), at("d/empty/e")).await);
            seen.note("a directory with files", fs::remove_dir(at("d")).await);
            seen.note("below a file", fs::read(at("a/b")).await);
            seen.note("create a directory", fs::File::create(at("d")).await.map(drop));
            seen.note("create without write", fs::OpenOptions::new().read(true).create(true).open(at("c")).await.map(drop));
            seen.note("cut without write", fs::OpenOptions::new().read(true).truncate(true).open(at("a")).await.map(drop));
            seen.note("create anew", fs::OpenOptions::new().write(true).create_new(true).open(at("a")).await.map(drop));
            let mut file = fs::File::open(at("a")).await?;
            seen.note("set_len without write", file.set_len(3).await);
            let mut clone = file.try_clone().await?;
            file.read_u8().await?;
            seen.note("position of a clone", clone.stream_position().await);
            seen.note("sparse", fs::File::create(at("big")).await?.set_len(1 << 32).await);
            seen.note("remove all", fs::remove_dir_all(at("d")).await.and(fs::try_exists(at("d")).await));

            let listener = net::TcpListener::bind("127.0.0.1:0").await?;
            seen.note("a port in use", net::TcpListener::bind(listener.local_addr()?).await.map(drop));
            let mut client = net::TcpStream::connect(listener.local_addr()?).await?;
            let (mut server, peer) = listener.accept().await?;
            seen.note("peer", client.local_addr().map(|local| local == peer));
            seen.note("nothing yet", server.try_read(&mut [0]));
            seen.note("without a reader", client.write_all(&[7; 100_000]).await.and(client.shutdown().await));
            seen.note("all of it", server.read_to_end(&mut Vec::new()).await);
            let closed = listener.local_addr()?;
            drop(listener);
            if seen.is_native {
                wait_until_closed(closed);
            }
            seen.note("refused", net::TcpStream::connect(closed).await.map(drop));
            let udp = net::UdpSocket::bind("127.0.0.1:0").await?;
            seen.note("too long", udp.send_to(&[0; 100_000], udp.local_addr()?).await);
            udp.send_to(b"long", udp.local_addr()?).await?;
            seen.note("truncated", udp.recv(&mut [0; 2]).await);
            Ok(())
        }
    };
}

common_calls!(with_tokio, tokio);
common_calls!(with_host, squall::host);

/// Also exercises the APIs that tokio and std provide but `squall::host` does not.
async fn further_calls(directory: &Path, seen: &mut Seen) -> io::Result<()> {
    with_tokio(directory, seen).await?;
    let at = |path: &str| directory.join(path);
    let mut file = std::fs::OpenOptions::new().read(true).write(true).create_new(true).open(at("holes"))?;
    file.write_all_at(b"end", 5_000).and_then(|()| file.write_all(b"start")).and_then(|()| file.lock())?;
    std::fs::hard_link(at("holes"), at("twin")).and_then(|()| std::fs::remove_file(at("holes")))?;
    file.set_len(5_001).and_then(|()| file.set_len(9_000))?;
    seen.note(
        "bytes",
        std::fs::read(at("twin"))
            .map(|bytes| (bytes.len(), bytes.into_iter().filter(|byte| *byte != 0).count())),
    );
    seen.note("before the start", file.seek(io::SeekFrom::Current(-9)));
    seen.note("behind the end", file.seek(io::SeekFrom::End(9)).and(file.read(&mut [0])));
    let mut names =
        std::fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    names.sort();
    seen.note("names", Ok(names));
    seen.note(
        "temporary",
        tempfile::NamedTempFile::new_in(directory)?
            .persist(at("kept"))?
            .metadata()
            .map(|kept| kept.is_file()),
    );

    let listener = tokio::net::UnixListener::bind(at("socket"))?;
    seen.note("a name in use", tokio::net::UnixListener::bind(at("socket")).map(drop));
    seen.note("no such name", tokio::net::UnixStream::connect(at("none")).await.map(drop));
    tokio::net::UnixStream::connect(at("socket")).await?.write_all(b"unix").await?;
    let mut text = String::new();
    seen.note("unix", listener.accept().await?.0.read_to_string(&mut text).await.map(|_| text));
    let (one, other) = tokio::net::UnixDatagram::pair()?;
    seen.note("pair", one.send(b"abc").await.and(other.recv(&mut [0; 9]).await));

    let listener = std::net::TcpListener::bind("localhost:0")?;
    let mut client = std::net::TcpStream::connect(listener.local_addr()?)?;
    client.set_read_timeout(Some(Duration::from_millis(3)))?;
    seen.note("timeout", client.read(&mut [0]));
    listener.set_nonblocking(true)?;
    let (server, _) = tokio::net::TcpListener::from_std(listener)?.accept().await?;
    seen.note("nodelay", server.set_nodelay(true).and(server.nodelay()));
    client.write_all(b"x")?;
    server.peek(&mut [0]).await?;
    seen.note("try_io", server.try_io(Interest::READABLE, || server.try_read_buf(&mut Vec::new())));
    Ok(())
}

/// Compares one program's results on the real system with another's on a simulated host.
fn compare(
    real: impl AsyncFn(&Path, &mut Seen) -> io::Result<()>,
    simulated: impl AsyncFn(&Path, &mut Seen) -> io::Result<()> + Clone + Send + Sync + 'static,
) {
    let directory = tempfile::tempdir().expect("a directory");
    let mut expected = Seen { is_native: true, ..Seen::default() };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(real(directory.path(), &mut expected)).expect("the real system has these calls");
    let trial = servers(1, async move |context: NodeContext| {
        let mut seen = Seen::default();
        simulated(Path::new("/data"), &mut seen).await?;
        Ok(seen
            .results
            .iter()
            .filter_map(|line| line.split_once(" = "))
            .for_each(|(name, value)| context.show(name, value)))
    });
    assert_eq!(shown(&trial.run()), expected.results);
}

#[test]
fn tokio_and_std_see_the_same_as_on_the_real_system() {
    compare(further_calls, further_calls);
}

#[test]
fn the_types_of_a_host_behave_like_those_of_tokio() {
    compare(with_tokio, with_host);
}

#[test]
fn reads_join_and_split_writes_and_a_missing_flush_shows() {
    let trial = servers(1, async |context: NodeContext| {
        let (mut client, mut server) = tokio::net::UnixStream::pair()?;
        let (mut counts, mut late) = (Vec::new(), [0, 0]);
        for _ in 0..100 {
            client.write_all(b"one").await.and(client.write_all(b"two").await)?;
            tokio::time::sleep(Duration::from_millis(2)).await;
            let count = server.read(&mut [0; 9]).await?;
            server.read_exact(&mut [0; 6][count..]).await?;
            counts.push(count);
            let (mut one, mut other) =
                (tokio::fs::File::create("one").await?, squall::host::fs::File::create("other").await?);
            one.write_all(b"x").await.and(other.write_all(b"x").await)?;
            late[0] += 1 - std::fs::metadata("one")?.len();
            late[1] += 1 - std::fs::metadata("other")?.len();
            one.flush().await.and(other.flush().await)?;
            assert_eq!(std::fs::metadata("one")?.len() + std::fs::metadata("other")?.len(), 2);
        }
        let seen = [counts.contains(&6), counts.iter().any(|count| *count < 6), late[0] > 0, late[1] > 0];
        Ok(context.show("joined, split, late, late", format!("{seen:?}")))
    });
    assert_eq!(
        shown(&trial.duration(Duration::from_secs(1)).run()),
        ["joined, split, late, late = [true, true, true, true]"]
    );
}
