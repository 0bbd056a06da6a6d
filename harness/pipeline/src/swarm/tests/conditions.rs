//! The conditions that seeds get by their number.

use super::*;

#[test]
fn faults_on_streams_change_nothing_but_their_own_seeds() {
    for (nodes, failover) in [(1, Failover::Never), (3, Failover::AfterMs(300))] {
        let [with, without] =
            ["all", "all,-slice,-bandwidth"].map(|text| plans(&settings(nodes, text), failover, 40));
        let counts = ["slice", "bandwidth"].map(|name| count(&with, |planned| planned.fault.name() == name));
        assert_eq!(counts, [4, 2]);
        assert_eq!(with.iter().zip(&without).filter(|(one, other)| one != other).count(), 6);
        assert!(with.iter().zip(&without).all(|(one, other)| one.script == other.script));
    }
}
