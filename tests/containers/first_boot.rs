//! Tests that a power loss spares a container's first boot, unless the cluster file asks for boot faults.

use serde_json::{Value, json};

use super::project::{Project, service};

/// Returns a service that, like stock images, configures itself once and does not sync the configuration.
fn stock_service() -> Value {
    let script = "if mkdir /data; then : >/data/access.conf; sync; echo trust >>/data/access.conf; fi
        echo $(cat /data/access.conf /data/later); sleep 1.5; echo unsynced >>/data/later; sleep 1000";
    let check = json!({"test": ["CMD-SHELL", "[ -s /data/access.conf ]"], "interval": "1s"});
    service(script, json!({"healthcheck": check}))
}

#[test]
fn only_the_first_boot_is_durable_and_only_by_default() {
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    project.set_only_services(json!({"db": stock_service()}));
    for time in ["0ms", "1s"] {
        project.run(0, &format!("at {time}: crash db losing unsynced for 100ms"));
        assert_eq!(project.output("db"), ["trust", "trust"]);
    }
    project.run_as_schema(1, 5);
    let text = project.run_with_boot_faults(1, "at 1s: crash db losing unsynced for 100ms");
    assert!(text.contains("/data/access.conf"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn no_seed_takes_the_first_boot() {
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    project.set_only_services(json!({"db": stock_service()}));
    project.squall(0, "soak compose.json --nemesis crash --seeds 0..12 --jobs 1 --shrink 0s");
}
