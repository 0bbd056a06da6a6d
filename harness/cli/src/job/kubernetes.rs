//! Writes a Kubernetes manifest: a ConfigMap of project files, an indexed Job, and a pod that serves `kubectl cp`.
//!
//! Kubernetes has no dependencies between jobs, so the merge is the Job's last index. The Job runs as many pods at once
//! as there are shards, so the merging pod is created only when the first shard has ended.

use std::fmt::Write;
use std::path::PathBuf;

use super::JobCommand;
use super::project_files::ProjectFiles;
use super::quoting::{fill, yaml_block, yaml_string};
use super::soak_options::SoakOptions;
use crate::console::print_line;

/// The time allowed for scheduling a pod and pulling its image.
const START_S: u64 = 10 * 60;
/// How long the pod for `kubectl cp` outlives the Job's deadline.
const COPY_S: u64 = 24 * 60 * 60;

/// Returns the manifest, and prints which files it contains. `used` lists the programs and files that the soak uses.
pub(super) fn manifest(
    job: &JobCommand,
    soak: &SoakOptions,
    memory_mib: u64,
    used: &[PathBuf],
) -> anyhow::Result<String> {
    let files =
        ProjectFiles::select(soak.named_files().chain(job.include.iter().map(PathBuf::as_path)), used)?;
    print_files("included in the job", files.included.keys());
    print_files("needed in the image, with relative paths below /work", files.left_out.iter());
    let (mut data, mut items) = (String::new(), String::new());
    for (number, (path, file)) in files.included.iter().enumerate() {
        let parts: Vec<_> = path.iter().map(|part| part.to_string_lossy()).collect();
        let path = yaml_string(&format!("files/{}", parts.join("/")));
        let mode = if file.is_executable { 0o755 } else { 0o644 };
        write!(data, "\n  file-{number}: {}", yaml_block(&file.text, 4))?;
        write!(items, "\n              - {{key: file-{number}, path: {path}, mode: {mode}}}")?;
    }
    // A shard that is restarted just before its timeout takes twice as long.
    let wait_s = 2 * soak.timeout_minutes() * 60 + START_S;
    let deadline_s = wait_s * u64::from(job.shards + 1);
    let script = fill(
        include_str!("pod.sh.in"),
        &[
            ("NAME", &job.name),
            ("SHARDS", &job.shards),
            ("WAIT_S", &wait_s),
            ("SOAK", &soak.shard_command(Some(soak.cpus()), "0x${JOB_UID%%-*}")),
            ("MERGE", &soak.merge_command()),
        ],
    );
    // Simulation needs ptrace, namespaces and an unmasked /proc. `procMount` alone would need a user namespace.
    let rights = if soak.simulates_programs() {
        "{privileged: true, runAsUser: 0}"
    } else {
        "{allowPrivilegeEscalation: false}"
    };
    let required = |flag: &Option<String>| yaml_string(flag.as_deref().expect("clap requires the flag"));
    Ok(fill(
        include_str!("kubernetes.yaml.in"),
        &[
            ("NAME", &job.name),
            ("SCRIPT", &yaml_block(&script, 4)),
            ("DATA", &data),
            ("ITEMS", &items),
            ("SHARDS", &job.shards),
            ("PODS", &(job.shards + 1)),
            ("DEADLINE_S", &deadline_s),
            ("COPY_S", &(deadline_s + COPY_S)),
            ("IMAGE", &required(&job.image)),
            ("CLAIM", &required(&job.claim)),
            ("RIGHTS", &rights),
            ("CPUS", &soak.cpus()),
            ("MEMORY_MIB", &memory_mib),
        ],
    ))
}

fn print_files<'a>(label: &str, paths: impl Iterator<Item = &'a PathBuf>) {
    let names: Vec<_> = paths.map(|path| path.to_string_lossy()).collect();
    if !names.is_empty() {
        print_line(&format!("{label}: {}", names.join(", ")));
    }
}
