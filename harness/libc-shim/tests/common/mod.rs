//! A single simulated host for running node code in tests.

use squall_host::hosts::{Hosts, HostsConfig};
use squall_host::links::{Arrival, Links, Message};

pub(crate) const STACK_BYTES: usize = 8 << 20;

struct PerfectLinks;

impl Links for PerfectLinks {
    fn send(&mut self, _: Message<'_>) -> Vec<Arrival> {
        vec![Arrival { after_ms: 1, corrupt: None }]
    }

    fn arrive(&mut self, _: Message<'_>) -> bool {
        true
    }
}

pub(crate) fn one_host() -> Hosts {
    let (links, draw) = (Box::new(PerfectLinks), Box::new(|_, _| 0));
    Hosts::new(HostsConfig { names: vec!["n1".into()], key: 1, links, draw, sync_ms: (1, 1) })
}
