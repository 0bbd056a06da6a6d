//! Writes a Kubernetes manifest: a ConfigMap of project files, an indexed Job, and a pod that serves `kubectl cp`.
//! Whatever may hold a secret goes into a Secret instead, which is printed separately.
//!
//! Kubernetes has no dependencies between jobs, so the merge is the Job's last index. The Job runs as many pods at once
//! as there are shards, so the merging pod is created only when the first shard has ended.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use squall_pipeline::programs::Inputs;
use squall_secrets::{SecretVariables, in_settings};

use super::project_files::{self, ProjectFile, ProjectFiles};
use super::quoting::{fill, shell_word, yaml_block, yaml_string};
use super::soak_options::{ShardNeeds, SoakOptions};
use super::{JobCommand, print_names};

/// The time allowed for scheduling a pod and pulling its image.
const START_S: u64 = 10 * 60;
/// How long the pod for `kubectl cp` outlives the Job's deadline.
const COPY_S: u64 = 24 * 60 * 60;

/// Squall's image has no Compose, so the job carries the project as this machine has resolved it.
const USE_COMPOSE_JSON: &str = "\nexport SQUALL_COMPOSE_JSON=\"$job-secret/compose.json\"";
const USE_VARIABLES: &str = "\n. \"$job-secret/variables.sh\"";
const SECRET_MOUNT: &str = "\n            - {name: secret, mountPath: /squall-secret}";
const SECRET_VOLUME: &str = "
        - name: secret
          secret:
            secretName: \"@NAME@\"
            items:@ITEMS@";
const SECRET: &str = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: \"@NAME@\"\nstringData:@DATA@\n";
/// The command that creates the Secret.
const CREATE_SECRET: &str = "squall job kubernetes --secret THE-SAME-ARGUMENTS | kubectl create -f -";

/// Returns the manifest, or with `--secret` the Secret, and prints which files it contains.
pub(super) fn manifest(
    job: &JobCommand,
    soak: &SoakOptions,
    memory_mib: u64,
    needs: &ShardNeeds,
    mut variables: SecretVariables,
) -> anyhow::Result<String> {
    let shard = soak.shard_command(Some(soak.cpus()), "0x${JOB_UID%%-*}", &mut variables);
    let Payload { public, secret, preparation } = payload(job, soak, needs, &variables)?;
    if job.secret {
        anyhow::ensure!(!secret.data.is_empty(), "this job needs no Secret; remove --secret");
        return Ok(fill(SECRET, &[("NAME", &job.name), ("DATA", &secret.data)]));
    }
    let (usage, mount, volume) = if secret.data.is_empty() {
        Default::default()
    } else {
        print_names("create the Secret before the job", [CREATE_SECRET.into()]);
        let volume = fill(SECRET_VOLUME, &[("NAME", &job.name), ("ITEMS", &secret.items)]);
        (format!("\n#   {CREATE_SECRET}"), SECRET_MOUNT, volume)
    };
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
            ("SOAK", &shard),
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
            ("DATA", &public.data),
            ("ITEMS", &public.items),
            ("SECRET_USAGE", &usage),
            ("SECRET_MOUNT", &mount),
            ("SECRET_VOLUME", &volume),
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

/// The files of a ConfigMap or a Secret.
#[derive(Default)]
struct Volume {
    data: String,
    /// The paths of the entries in the pod.
    items: String,
    /// The names of the project's files.
    names: Vec<String>,
}

impl Volume {
    fn add(&mut self, key: &str, path: &str, text: &str, mode: u32) {
        self.data += &format!("\n  {key}: {}", yaml_block(text, 4));
        self.items += &format!("\n              - {{key: {key}, path: {}, mode: {mode}}}", yaml_string(path));
    }

    fn add_file(&mut self, path: &Path, file: &ProjectFile) {
        let parts: Vec<_> = path.iter().map(|part| part.to_string_lossy()).collect();
        let mode = if file.is_executable { 0o755 } else { 0o644 };
        self.add(
            &format!("file-{}", self.names.len()),
            &format!("files/{}", parts.join("/")),
            &file.text,
            mode,
        );
        self.names.push(path.display().to_string());
    }
}

/// The project in the job.
#[derive(Default)]
struct Payload {
    public: Volume,
    secret: Volume,
    /// The commands with which a pod starts.
    preparation: String,
}

/// Returns true if a file may hold a secret. That goes for every hidden one, such as `.env` or `.netrc`.
fn may_have_secret(path: &Path, text: &str, needs: &ShardNeeds) -> bool {
    path.iter().any(|part| {
        part.to_string_lossy().starts_with('.') || Path::new(part).extension() == Some("env".as_ref())
    }) || text.contains("PRIVATE KEY-----")
        || needs.secrets.are_in(text.as_bytes())
        || !in_settings(text).is_empty()
}

/// Packs the project, and prints what the job contains and what its image must provide.
fn payload(
    job: &JobCommand,
    soak: &SoakOptions,
    needs: &ShardNeeds,
    variables: &SecretVariables,
) -> anyhow::Result<Payload> {
    let (mut payload, directory) = (Payload::default(), project_files::current_directory()?);
    let compose = needs.inputs.as_ref().and_then(|inputs| inputs.compose.as_ref());
    if let Some(compose) = compose {
        project_files::relative(&compose.directory())?;
        let json = compose.portable_json(&directory).map_err(anyhow::Error::msg)?;
        payload.secret.add("compose.json", "compose.json", &json, 0o644);
        payload.preparation += USE_COMPOSE_JSON;
    }
    if !variables.0.is_empty() {
        let exports =
            variables.0.iter().map(|(name, value)| format!("export {name}={}\n", shell_word(value)));
        payload.secret.add("variables.sh", "variables.sh", &exports.collect::<String>(), 0o644);
        payload.preparation += USE_VARIABLES;
    }
    let bound: Vec<&Path> =
        needs.inputs.iter().flat_map(|inputs| &inputs.bound).map(PathBuf::as_path).collect();
    let whole: Vec<&Path> = bound.iter().copied().chain(needs.tests.iter().map(PathBuf::as_path)).collect();
    let required = soak.named_files().chain(job.include.iter().map(PathBuf::as_path));
    let mut files = ProjectFiles::select(required, &needs.files, &whole, payload.secret.data.len() as u64)?;
    // A Compose file and the files that containers mount can hold secrets in any form.
    let of_compose = bound.iter().copied().chain(compose.map(|compose| &*compose.path));
    let of_compose: Vec<PathBuf> = of_compose.flat_map(std::fs::canonicalize).collect();
    for (path, file) in &files.included {
        let real = std::fs::canonicalize(path)?;
        let is_secret =
            of_compose.iter().any(|top| real.starts_with(top)) || may_have_secret(path, &file.text, needs);
        if is_secret { &mut payload.secret } else { &mut payload.public }.add_file(path, file);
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
    print_names("included in the job", payload.public.names.clone());
    print_names("included in the Secret", payload.secret.names.clone());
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
