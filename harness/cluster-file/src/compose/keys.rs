//! Handles unsupported Compose keys. Each one is silently ignored, ignored with a note on every run, or rejected.

use std::collections::BTreeSet;

use serde_json::Value;

use super::project::{Others, Project, Service};

/// Keys that are silently ignored because they make no difference in a simulation.
const HARMLESS: &[&str] = &[
    "annotations",
    "attach",
    "deploy.labels",
    "deploy.mode",
    "develop",
    "expose",
    "init",
    "isolation",
    "label_file",
    "labels",
    "logging",
    "networks.attachable",
    "networks.driver",
    "networks.external",
    "networks.internal",
    "networks.labels",
    "platform",
    "profiles",
    "pull_policy",
    "pull_refresh_after",
    "volumes.driver",
    "volumes.labels",
    "volumes.name",
];

/// Prefixes of keys that are ignored with a note, since most programs work without them: limits, privileges and network
/// details.
const LEFT_OUT: &[&str] = &[
    "blkio_config",
    "cap_",
    "cgroup",
    "configs.",
    "cpu",
    "deploy.",
    "device_cgroup_rules",
    "dns",
    "external_links",
    "mac_address",
    "mem",
    "networks.",
    "oom_",
    "pids_limit",
    "post_start.privileged",
    "pre_stop.privileged",
    "privileged",
    "read_only",
    "runtime",
    "secrets.",
    "security_opt",
    "shm_size",
    "storage_opt",
    "sysctls",
    "tty",
    "ulimits",
    "userns_mode",
    "uts",
    "volumes.",
];

/// Checks for unsupported keys. Returns a note listing the ignored keys, or an error listing the rejected ones.
pub(super) fn check(project: &Project) -> Result<Vec<String>, String> {
    let (mut left_out, mut refused) = (BTreeSet::new(), Vec::new());
    left_out
        .extend(project.networks.values().flat_map(|network| significant_keys("networks.", &network.others)));
    left_out.extend(project.volumes.values().flat_map(|volume| significant_keys("volumes.", volume)));
    for (name, service) in &project.services {
        let mut tables = vec![("", &service.others), ("deploy.", &service.deploy.others)];
        tables.extend(service.networks.values().flatten().map(|one| ("networks.", &one.others)));
        tables.extend(service.volumes.iter().map(|one| ("volumes.", &one.options.others)));
        tables.extend(service.secrets.iter().map(|one| ("secrets.", &one.others)));
        tables.extend(service.configs.iter().map(|one| ("configs.", &one.others)));
        tables.extend(service.post_start.iter().map(|one| ("post_start.", &one.others)));
        tables.extend(service.pre_stop.iter().map(|one| ("pre_stop.", &one.others)));
        for key in tables.into_iter().flat_map(|(prefix, table)| significant_keys(prefix, table)) {
            if LEFT_OUT.iter().any(|known| key.starts_with(known))
                || has_own_namespace(project, service, &key)
            {
                left_out.insert(key);
            } else {
                refused.push(format!("`{key}` of {name}"));
            }
        }
    }
    if !refused.is_empty() {
        let refused = refused.join(", ");
        return Err(format!(
            "Squall does not support {refused}; remove each, or write `KEY: !reset null` in an override file"
        ));
    }
    let keys = Vec::from_iter(left_out).join(", ");
    Ok(if keys.is_empty() {
        Vec::new()
    } else {
        vec![format!("these keys of the Compose file have no effect: {keys}")]
    })
}

/// Returns true if `key` selects a namespace that the service shares with no other container, as its machine does.
fn has_own_namespace(project: &Project, service: &Service, key: &str) -> bool {
    let value = service.others.get(key);
    let machines = project.services.values().flat_map(|other| (0..other.count()).map(move |_| other));
    match (key, value.and_then(Value::as_str)) {
        ("network_mode", Some("bridge" | "default" | "none"))
        | ("ipc", Some("private" | "shareable" | "none")) => true,
        ("ipc", Some("host")) => machines.filter(|other| other.others.get(key) == value).nth(1).is_none(),
        // The host also has the published ports and the processes of all other containers.
        ("network_mode" | "pid", Some("host")) => machines.take(2).count() == 1,
        _ => false,
    }
}

/// Returns the keys in `table` that are set and are not listed in `HARMLESS`.
fn significant_keys(prefix: &str, table: &Others) -> Vec<String> {
    let is_blank = |value: &Value| {
        value.is_null() || *value == false || value.as_object().is_some_and(|table| table.is_empty())
    };
    let keys = table.iter().filter(|(key, value)| !key.starts_with("x-") && !is_blank(value));
    keys.map(|(key, _)| format!("{prefix}{key}")).filter(|key| !HARMLESS.contains(&key.as_str())).collect()
}
