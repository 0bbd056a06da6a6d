//! Tests that popular libraries run unmodified on simulated hosts. Run this with `squall test`.

use std::cell::Cell;
use std::error::Error;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quinn::rustls::RootCertStore;
use quinn::rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use squall::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, lookup_host};
use tokio::time::{Instant, sleep};

type Served = Result<(), Box<dyn Error>>;

/// A server on n1, and a client on n2 that must finish without an error.
struct Pair<S, C> {
    server: S,
    client: C,
    is_done: Cell<bool>,
}

impl<S: AsyncFn() -> Served + 'static, C: AsyncFn() -> Served + 'static> System for Pair<S, C> {
    type Client = ();

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(2)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Served {
        if context.index == 0 {
            return (self.server)().await;
        }
        sleep(Duration::from_millis(50)).await;
        (self.client)().await?;
        self.is_done.set(true);
        Ok(())
    }

    fn settled(&self) -> Result<(), Violation> {
        self.is_done.get().then_some(()).ok_or(Violation::new(
            "client",
            "unfinished",
            "the client has not ended",
        ))
    }
}

fn run<S, C>(nemesis: &str, server: S, client: C)
where
    S: AsyncFn() -> Served + Clone + Send + Sync + 'static,
    C: AsyncFn() -> Served + Clone + Send + Sync + 'static,
{
    let pair = move || Pair { server: server.clone(), client: client.clone(), is_done: Cell::new(false) };
    trial(pair, workloads::none())
        .nemesis(nemesis)
        .duration(Duration::from_secs(2))
        .recovery_timeout(Duration::from_secs(20))
        .seeds(0..4)
        .assert_valid();
}

#[test]
fn quinn_echoes_under_loss() {
    let identity = rcgen::generate_simple_self_signed(["n1".into()]).expect("a certificate");
    let (certificate, key) = (CertificateDer::from(identity.cert), identity.signing_key.serialize_der());
    let chain = vec![certificate.clone()];
    let server = async move || {
        let config = quinn::ServerConfig::with_single_cert(
            chain.clone(),
            PrivatePkcs8KeyDer::from(key.clone()).into(),
        )?;
        let endpoint = quinn::Endpoint::server(config, "0.0.0.0:4433".parse()?)?;
        let connection = endpoint.accept().await.ok_or("closed")?.await?;
        while let Ok((mut send, mut receive)) = connection.accept_bi().await {
            send.write_all(&receive.read_to_end(1 << 20).await?).await?;
            send.finish()?;
        }
        Ok(())
    };
    let client = async move || {
        let mut roots = RootCertStore::empty();
        roots.add(certificate.clone())?;
        let config = quinn::ClientConfig::with_root_certificates(Arc::new(roots))?;
        let address = lookup_host("n1:4433").await?.next().ok_or("no address")?;
        let connection =
            quinn::Endpoint::client("[::]:0".parse()?)?.connect_with(config, address, "n1")?.await?;
        let began = Instant::now();
        for round in (0..=u8::MAX).take_while(|_| began.elapsed() < Duration::from_secs(2)) {
            let (mut send, mut receive) = connection.open_bi().await?;
            send.write_all(&[round; 3_000]).await?;
            send.finish()?;
            assert_eq!(receive.read_to_end(1 << 20).await?, [round; 3_000]);
            sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    };
    run("loss", server, client);
}

#[test]
fn reqwest_gets_a_file_of_tower_http_by_name() {
    let server = async || {
        tokio::fs::write("/data/page", "simulated").await?;
        let files = axum::Router::new().fallback_service(tower_http::services::ServeDir::new("/data"));
        Ok(axum::serve(TcpListener::bind("0.0.0.0:80").await?, files).await?)
    };
    run("none", server, async || {
        let client = reqwest::Client::builder().no_proxy().build()?;
        assert_eq!(client.get("http://n1/page").send().await?.bytes().await?, "simulated");
        Ok(())
    });
}

#[test]
fn tonic_serves_an_address() {
    let server = async || {
        let address = SocketAddr::from(([0, 0, 0, 0], 50_051));
        Ok(tonic::transport::Server::builder().add_routes(Default::default()).serve(address).await?)
    };
    run("none", server, async || {
        Ok(tonic::transport::Endpoint::from_static("http://n1:50051").connect().await.map(drop)?)
    });
}

#[test]
fn clients_of_postgres_reach_a_server() {
    let server = async || {
        let listener = TcpListener::bind("0.0.0.0:5432").await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let length = stream.read_u32().await?;
            stream.read_exact(&mut vec![0; length as usize - 4]).await?;
            stream.write_all(b"E\0\0\0\x1cSFATAL\0C53300\0Mno room\0\0").await?;
        }
    };
    run("none", server, async || {
        let url = "postgres://user@n1/data?sslmode=disable";
        let refusal = <sqlx::PgConnection as sqlx::Connection>::connect(url).await.expect_err("no room");
        assert!(refusal.to_string().contains("no room"), "{refusal}");
        let refusal = tokio_postgres::connect(url, tokio_postgres::NoTls).await.err().ok_or("room")?;
        assert_eq!(refusal.as_db_error().map(|error| error.message()), Some("no room"));
        Ok(())
    });
}

#[test]
fn no_signal_comes() {
    let server = async || {
        let mut end = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
        tokio::select! { _ = tokio::signal::ctrl_c() => {}, _ = end.recv() => {} }
        panic!("a signal has come")
    };
    run("none", server, async || Ok(()));
}

#[test]
fn other_tasks_run_during_block_in_place() {
    run(
        "none",
        async || Ok(()),
        async || {
            let (sender, receiver) = tokio::sync::oneshot::channel();
            tokio::spawn(async {
                sleep(Duration::from_millis(5)).await;
                sender.send(())
            });
            let wait = || tokio::runtime::Handle::current().block_on(receiver);
            Ok(tokio::spawn(async { tokio::task::block_in_place(wait) }).await??)
        },
    );
}

#[test]
fn a_runtime_with_several_threads_runs_on_a_host() {
    let server = async || {
        let serve = async { TcpListener::bind("0.0.0.0:7000").await?.accept().await?.0.write_u8(7).await };
        Ok(tokio::task::spawn_blocking(|| {
            let runtime = tokio::runtime::Runtime::new()?;
            runtime.block_on(runtime.spawn(serve))?
        })
        .await??)
    };
    run("none", server, async || {
        assert_eq!(tokio::net::TcpStream::connect("n1:7000").await?.read_u8().await?, 7);
        Ok(())
    });
}

#[tokio::test]
async fn tokio_is_real_outside_a_trial() {
    assert!(tokio::fs::read_to_string("Cargo.toml").await.expect("a real file").contains("libraries"));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a real socket");
    std::net::TcpStream::connect(listener.local_addr().expect("an address")).expect("a real port");
}
