//! Each fault of a scenario has its effect, and loses it when it ends.
#![expect(clippy::disallowed_methods, reason = "the software under test reads its clock")]

use std::time::SystemTime;

use tokio::net::UdpSocket;

use super::*;

fn wall_seconds() -> i64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs().cast_signed()
}

async fn serve_time(_: NodeContext) -> Served {
    let socket = UdpSocket::bind("0.0.0.0:37").await?;
    loop {
        let (_, peer) = socket.recv_from(&mut [0]).await?;
        socket.send_to(&wall_seconds().to_le_bytes(), peer).await?;
    }
}

/// Returns the clock error of each response that has arrived, to the nearest minute.
fn responses(socket: &UdpSocket) -> Vec<i64> {
    let (mut errors, mut time) = (Vec::new(), [0; 8]);
    while socket.try_recv(&mut time).is_ok() {
        errors.push((i64::from_le_bytes(time) - wall_seconds() + 30).div_euclid(60));
    }
    errors
}

#[test]
fn faults_drop_delay_repeat_and_change_datagrams() {
    let test = trial(|| Nodes::new().node("time", serve_time), workloads::none()).scenario(async |sim| {
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        let cases: [(Fault, &[i64], &[i64]); 9] = [
            (Fault::partition("time", AllClients).one_way(), &[], &[]),
            (Fault::hold("time", AllClients), &[], &[0]),
            (Fault::loss(AllClients, "time", 1.0), &[], &[]),
            (Fault::duplication(AllClients, "time", 1.0).one_way(), &[0, 0], &[]),
            (Fault::delay(AllClients, "time", 3 * MOMENT), &[], &[0]),
            (Fault::pause("time"), &[], &[0]),
            (Fault::crash("time"), &[], &[]),
            (Fault::clock_ahead("time", 120 * SECOND), &[2], &[]),
            (Fault::clock_behind("time", 60 * SECOND), &[-1], &[]),
        ];
        for (fault, during, after) in cases {
            let handle = sim.inject(fault.clone()).await;
            socket.send_to(b"?", "time:37").await?;
            sim.sleep(2 * MOMENT).await;
            assert_eq!(responses(&socket), during, "during {fault:?}");
            sim.end(handle).await;
            sim.sleep(2 * MOMENT).await;
            assert_eq!(responses(&socket), after, "after {fault:?}");
        }
        Ok(())
    });
    test.seeds(0..4).assert_valid();
}

/// Holds a forwarded append while a later one overtakes it, and then checks that both survive a power loss.
pub(super) async fn overtake(sim: Scenario<KvSpec>) -> Result<(), ScenarioError> {
    let direct = sim.client("db");
    sim.hold("proxy", "db").await;
    let forwarded = sim.client("proxy").call(KvOp::append("x", 1));
    sim.sleep(MOMENT).await;
    direct.call(KvOp::append("x", 2)).await?;
    sim.release().await;
    forwarded.await?;
    sim.inject(Fault::power_loss("db")).await;
    sim.restart("db").await;
    sim.sleep(MOMENT).await;
    assert_eq!(direct.call(KvOp::get("x")).await?, list([2, 1]));
    Ok(())
}

#[test]
fn a_hold_orders_concurrent_calls() {
    store().scenario(overtake).assert_valid();
}

#[test]
fn a_fault_can_affect_one_client_or_one_disk() {
    let test = store().scenario(async |sim| {
        let (cut_off, other) = (sim.client("db"), sim.client("db"));
        sim.partition((&cut_off, "proxy"), "db").await;
        assert!(matches!(cut_off.call(KvOp::get("x")).await, Err(OpError::Indeterminate(_))));
        let full = sim.inject(Fault::disk_full("db")).await;
        assert!(other.call(KvOp::append("x", 1)).await.is_err());
        sim.end(full).await;
        sim.inject(Fault::slow_sync("db", 3 * MOMENT)).await;
        let began = sim.now();
        other.call(KvOp::append("x", 2)).await?;
        assert!(sim.now() - began >= 3 * MOMENT);
        sim.restart("proxy").await;
        sim.wait_until(|| sim.system::<Store>().boots.get() == 3).await;
        Ok(())
    });
    test.assert_valid();
}

#[test]
fn a_scenario_exposes_a_stale_leader_among_state_machines() {
    let test = trial(squall::paxos(3), workloads::register(1)).seeds(0..4).scenario(async |sim| {
        let old = sim.leader().ok_or("no leader")?;
        let reader = sim.client(&old);
        reader.call(KvOp::put("x", 1)).await?;
        // The pause keeps the leader from noticing that it has lost its quorum.
        sim.hold(&old, sim.nodes()).await;
        let pause = sim.inject(Fault::pause(&old)).await;
        sim.wait_until(|| sim.leader().is_some_and(|new| new != old)).await;
        sim.client(sim.leader().unwrap()).call(KvOp::put("x", 2)).await?;
        sim.end(pause).await;
        let _ = reader.call(KvOp::get("x")).await;
        Ok(())
    });
    test.assert_valid();
    assert_fails(test.bug("local-reads"), &["invalid: register is not linearizable", "returned 1, although"]);
}
