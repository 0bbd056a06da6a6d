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
    let text = project.run_with_boot_faults(1, "at 1s: crash db losing unsynced for 100ms");
    assert!(text.contains("/data/access.conf"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_lost_file_that_a_log_line_names_is_shown_and_suspected_first() {
    let script = "if mkdir /data; then cd /data; files='a.txt b.txt c.txt d.txt e.txt 1259 rules.conf'
            for file in $files; do : >$file; done; sync; for file in $files; do echo unsynced >>$file; done
        fi
        while [ ! -s /data/rules.conf ]; do echo 'pid 1259: no rules.conf entry for this host'; sleep 5; done
        sleep 1000";
    let check = json!({"test": ["CMD-SHELL", "[ -s /data/rules.conf ]"], "interval": "1s"});
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    project.set_only_services(json!({"db": service(script, json!({"healthcheck": check}))}));
    let text = project.run_with_boot_faults(1, "at 1s: crash db losing unsynced for 100ms");
    let first_loss = text.lines().find(|line| line.contains("db loses"));
    assert!(first_loss.is_some_and(|line| line.contains("/data/rules.conf")), "{text}");
    let text = project.squall(1, "run boot-faults.toml --duration 2s --plan faults --shrink 40runs");
    assert!(text.contains("passes if /data/rules.conf survives"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn no_seed_takes_the_first_boot() {
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    project.set_only_services(json!({"db": stock_service()}));
    project.squall(0, "soak compose.json --nemesis crash --seeds 0..12 --jobs 1 --shrink 0s");
}
