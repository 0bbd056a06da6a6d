//! Writes a GitHub Actions workflow: one job installs Squall, a matrix runs the shards, and a last job merges them.
//!
//! All jobs use the first job's binary and container images, because only soaks of the same build can be merged.

use anyhow::ensure;
use squall_pipeline::programs::Inputs;

use super::quoting::{fill, shell_word, yaml_block};
use super::soak_options::SoakOptions;
use super::{JobCommand, image_script};

/// GitHub's limits on the size of a matrix, and on the duration of a job on its own runners.
const MATRIX_MAX: u32 = 256;
const JOB_MINUTES_MAX: u64 = 360;
/// The time that a job has beyond the soak's own timeout, for the setup and the upload.
const MARGIN_MINUTES: u64 = 30;
/// The column in which a step's script starts.
const SCRIPT_INDENT: usize = 10;
/// Ubuntu restricts user namespaces by default.
const ALLOW_NAMESPACES: &str = "sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0";

/// The last steps of the first job. Images are large, but are kept long enough to replay a failure with them.
const SAVE_IMAGES: &str = "@SETUP@
      - name: images
        run: @SCRIPT@
      - uses: actions/upload-artifact@v7
        with:
          name: images
          path: ${{ runner.temp }}/images
          retention-days: 7
          overwrite: true";
const GET_IMAGES: &str = "
      - uses: actions/download-artifact@v8
        with:
          name: images
          path: ${{ runner.temp }}/images";
/// The shared images take precedence over any that `--setup` has built or named.
const USE_IMAGES: &str = "export SQUALL_IMAGES=\"$RUNNER_TEMP/images:${SQUALL_IMAGES-}\"\n";

pub(super) fn workflow(
    job: &JobCommand,
    soak: &SoakOptions,
    inputs: Option<&Inputs>,
) -> anyhow::Result<String> {
    ensure!(job.shards <= MATRIX_MAX, "a GitHub matrix has at most {MATRIX_MAX} jobs; reduce --shards");
    let minutes = soak.timeout_minutes() + MARGIN_MINUTES;
    ensure!(
        minutes <= JOB_MINUTES_MAX,
        "GitHub ends a job after {JOB_MINUTES_MAX} minutes; use a --timeout of at most {}m, and more --shards",
        JOB_MINUTES_MAX - MARGIN_MINUTES
    );
    let namespaces = if soak.simulates_programs() { step(ALLOW_NAMESPACES) } else { String::new() };
    let setup = job.setup.as_deref().map(step).unwrap_or_default();
    let (save_images, get_images, use_images) = match inputs.map(image_script::script).transpose()?.flatten()
    {
        Some(code) => {
            (fill(SAVE_IMAGES, &[("SETUP", &setup), ("SCRIPT", &script(&code))]), GET_IMAGES, USE_IMAGES)
        }
        None => (String::new(), "", ""),
    };
    let shards: Vec<String> = (0..job.shards).map(|shard| shard.to_string()).collect();
    let shard = format!(
        "{use_images}run=squall-results shard=$SHARD\n# The share of vacuous seeds counts over all shards.\n{} || [ $? = 4 ]",
        soak.shard_command(soak.threads(), "$GITHUB_RUN_NUMBER")
    );
    Ok(fill(
        include_str!("github.yaml.in"),
        &[
            ("NAME", &job.name),
            ("INSTALL", &script(job.install.as_deref().expect("clap requires the flag"))),
            ("SHARDS", &shards.join(", ")),
            ("MINUTES", &minutes),
            ("SAVE_IMAGES", &save_images),
            ("GET_IMAGES", &get_images),
            ("SETUP", &(namespaces + &setup)),
            ("SOAK", &script(&shard)),
            ("MERGE", &script(&format!("run=squall-results\n{}", soak.merge_command()))),
        ],
    ))
}

fn step(code: &str) -> String {
    format!("\n      - run: {}", script(code))
}

/// Returns shell code as the value of a step's `run` key, in which GitHub finds no expression to expand.
fn script(code: &str) -> String {
    let code = if code.contains("${{") { format!("eval {}", shell_word(code)) } else { code.to_owned() };
    yaml_block(&(code + "\n"), SCRIPT_INDENT)
}
