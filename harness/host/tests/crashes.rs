//! A host that loses power sends no more messages, regardless of what its destructors do.

use std::cell::Cell;
use std::rc::Rc;

use squall_host::Loss;
use squall_host::hosts::{Crash, Hosts, HostsConfig, Software};
use squall_host::links::{Arrival, Links, Message};
use squall_host::net::{TcpListener, TcpSocket};

/// A network without faults, which counts its messages.
struct Counting(Rc<Cell<usize>>);

impl Links for Counting {
    fn send(&mut self, _: Message<'_>) -> Vec<Arrival> {
        self.0.set(self.0.get() + 1);
        vec![Arrival { after_ms: 1, corrupt: None }]
    }

    fn arrive(&mut self, _: Message<'_>) -> bool {
        true
    }
}

fn server() -> Software {
    Box::pin(async {
        let _halves = TcpListener::bind("0.0.0.0:7000").await?.accept().await?.0.into_split();
        std::future::pending().await
    })
}

fn client() -> Software {
    Box::pin(async {
        let _stream = TcpSocket::new_v4()?.connect("10.0.0.1:7000".parse()?).await?;
        // The connection stays open when a library converts it to set options.
        #[cfg(unix)]
        let _stream = squall_host::net::TcpStream::from_std(_stream.into_std()?)?;
        std::future::pending().await
    })
}

#[test]
fn a_host_without_power_does_not_end_its_streams() {
    let sent = Rc::default();
    let (names, links) = (vec!["n1".into(), "n2".into()], Box::new(Counting(Rc::clone(&sent))));
    let mut hosts =
        Hosts::new(HostsConfig { names, key: 0, links, draw: Box::new(|_, _| 0), sync_ms: (1, 1) });
    hosts.add("n1", Box::new(server));
    hosts.add("n2", Box::new(client));
    for now_ms in 0..5 {
        hosts.begin_step(now_ms);
        (0..2).try_for_each(|host| hosts.run(host, now_ms + 1)).expect("no error");
    }
    assert_eq!(sent.get(), 2, "the connection is open");
    hosts.crash(0, Crash::Machine(Loss::Unsynced));
    assert_eq!(sent.get(), 2);
}
