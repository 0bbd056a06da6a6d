//! Writes a Kubernetes manifest: a ConfigMap of project files, an indexed Job, and a pod that serves `kubectl cp`.
//!
//! Kubernetes has no dependencies between jobs, so the merge is the Job's last index. The Job runs as many pods at once
//! as there are shards, so the merging pod is created only when the first shard has ended.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use squall_pipeline::programs::Inputs;

use super::JobCommand;
use super::project_files::{self, ProjectFiles};
use super::quoting::{fill, shell_word, yaml_block, yaml_string};
use super::soak_options::{ShardNeeds, SoakOptions};
use crate::console::print_line;

/// The time allowed for scheduling a pod and pulling its image.
const START_S: u64 = 10 * 60;
/// How long the pod for `kubectl cp` outlives the Job's deadline.
const COPY_S: u64 = 24 * 60 * 60;

/// Squall's image has no Compose, so the job carries the project as this machine has resolved it.
const USE_COMPOSE_JSON: &str = "\nexport SQUALL_COMPOSE_JSON=\"$job/compose.json\"";

/// Returns the manifest, and prints which files it contains.
pub(super) fn manifest(
    job: &JobCommand,
    soak: &SoakOptions,
    memory_mib: u64,
    needs: &ShardNeeds,
) -> anyhow::Result<String> {
    let Payload { data, items, preparation } = payload(job, soak, needs)?;
    // A shard that is restarted just before its timeout takes twice as long.
    let wait_s = 2 * soak.timeout_minutes() * 60 + START_S;
    let deadline_s = wait_s * u64::from(job.shards + 1);
    let script = fill(
        include_str!("pod.sh.in"),
        &[
            ("NAME", &job.name),
            ("SHARDS", &job.shards),
            ("PREPARATION", &preparation),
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

/// The project in the manifest.
#[derive(Default)]
struct Payload {
    /// The entries of the ConfigMap.
    data: String,
    /// The paths of those entries in the pod.
    items: String,
    /// The commands with which a pod starts.
    preparation: String,
}

/// Packs the project, and prints what the job contains and what its image must provide.
fn payload(job: &JobCommand, soak: &SoakOptions, needs: &ShardNeeds) -> anyhow::Result<Payload> {
    let (mut payload, directory) = (Payload::default(), project_files::current_directory()?);
    if let Some(compose) = needs.inputs.as_ref().and_then(|inputs| inputs.compose.as_ref()) {
        project_files::relative(&compose.directory())?;
        let json = compose.portable_json(&directory).map_err(anyhow::Error::msg)?;
        write!(payload.data, "\n  compose.json: {}", yaml_block(&json, 4))?;
        payload.items += "\n              - {key: compose.json, path: compose.json}";
        payload.preparation += USE_COMPOSE_JSON;
    }
    let bound: Vec<&Path> =
        needs.inputs.iter().flat_map(|inputs| &inputs.bound).map(PathBuf::as_path).collect();
    let whole: Vec<&Path> = bound.iter().copied().chain(needs.tests.iter().map(PathBuf::as_path)).collect();
    let required = soak.named_files().chain(job.include.iter().map(PathBuf::as_path));
    let mut files = ProjectFiles::select(required, &needs.files, &whole, payload.data.len() as u64)?;
    for (number, (path, file)) in files.included.iter().enumerate() {
        let parts: Vec<_> = path.iter().map(|part| part.to_string_lossy()).collect();
        let path = yaml_string(&format!("files/{}", parts.join("/")));
        let mode = if file.is_executable { 0o755 } else { 0o644 };
        write!(payload.data, "\n  file-{number}: {}", yaml_block(&file.text, 4))?;
        write!(payload.items, "\n              - {{key: file-{number}, path: {path}, mode: {mode}}}")?;
    }
    for path in &files.directories {
        write!(payload.preparation, "\nmkdir -p -- {}", shell_word(&path.to_string_lossy()))?;
    }
    // As in Docker, a missing source would become an empty directory, and the soak would test another system.
    for path in bound.iter().map(|path| project_files::name_in(&directory, path)) {
        if files.left_out.contains(path) {
            write!(payload.preparation, "\nrequire {}", shell_word(&path.to_string_lossy()))?;
        }
    }
    let images = needs.inputs.iter().flat_map(|Inputs { images, .. }| images).map(|image| &image.origin);
    let (by_path, by_name): (Vec<_>, Vec<_>) = images.partition(|origin| origin.is_path);
    let archives = by_path.iter().filter_map(|origin| origin.bundle.as_deref());
    files.left_out.extend(archives.map(|path| project_files::name_in(&directory, path).to_owned()));
    print_names("included in the job", files.included.keys().map(|path| path.display().to_string()));
    print_names(
        "needed in the image, with relative paths below /work",
        files.left_out.iter().map(|path| path.display().to_string()),
    );
    print_names(
        "needed in the image, in an images.tar next to the file that names them",
        by_name.iter().map(|origin| origin.name.clone()).collect::<BTreeSet<_>>(),
    );
    Ok(payload)
}

fn print_names(label: &str, names: impl IntoIterator<Item = String>) {
    let names = Vec::from_iter(names);
    if !names.is_empty() {
        print_line(&format!("{label}: {}", names.join(", ")));
    }
}
