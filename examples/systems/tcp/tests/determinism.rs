//! Runs under `squall test` are deterministic, even if the software uses every common source of randomness.

use std::collections::HashMap;
use std::error::Error;
use std::process::Command;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use rand::RngExt;
use squall::checker::ProcessId;
use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::workloads::{Client, OpError, append};
use squall::{NodeContext, NodeName, System};
use tokio::net::UdpSocket;

/// Servers that send each other random values. The run's digest covers every byte of every message.
struct Dice;

impl System for Dice {
    type Client = Self;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(3)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn Error>> {
        let socket = UdpSocket::bind("0.0.0.0:7000").await?;
        loop {
            let order: HashMap<u8, ()> = (0..9).map(|key| (key, ())).collect();
            let branch = tokio::select! { () = async {} => 1, () = async {} => 2 };
            let drawn = (order, rand::rng().random::<u64>(), Instant::now(), SystemTime::now(), branch);
            socket.send_to(format!("{drawn:?}").as_bytes(), "n1:7000").await?;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Self, OpError> {
        Ok(Self)
    }
}

impl Client<KvSpec> for Dice {
    async fn invoke(&mut self, _: KvOp) -> Result<KvRet, OpError> {
        Err(OpError::Refused("these servers have no data".into()))
    }
}

fn digest(seed: u64) -> String {
    let outcome = squall::trial(|| Dice, append(1)).duration(Duration::from_secs(2)).seed(seed).run();
    assert_eq!(outcome.violations, []);
    outcome.digest
}

#[test]
fn a_seed_has_one_digest_in_one_process() {
    let first = digest(1);
    for other in [2, 3] {
        assert_ne!(digest(other), first);
        assert_eq!(digest(1), first);
    }
    println!("{first}");
}

#[test]
fn a_seed_has_one_digest_in_two_processes() {
    let mut other = Command::new(std::env::current_exe().expect("this program"));
    let output = other.args(["in_one_process", "--nocapture"]).output().expect("it runs");
    assert!(String::from_utf8_lossy(&output.stdout).contains(&digest(1)));
}
