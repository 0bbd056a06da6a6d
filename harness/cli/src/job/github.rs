//! Writes a GitHub Actions workflow: one job installs Squall, a matrix runs the shards, and a last job merges them.
//!
//! All jobs use the first job's binary and container images, because only soaks of the same build can be merged.

use anyhow::ensure;
use squall_pipeline::programs::Inputs;
use squall_secrets::SecretVariables;

use super::quoting::{fill, require_variables, shell_word, yaml_block};
use super::soak_options::SoakOptions;
use super::{JobCommand, image_script, print_names};

/// GitHub's limits on the size of a matrix, and on the duration of a job on its own runners.
const MATRIX_MAX: u32 = 256;
const JOB_MINUTES_MAX: u64 = 360;
/// The time that a job has beyond the soak's own timeout, for the setup and the upload.
const MARGIN_MINUTES: u64 = 30;
/// The column in which a step's script starts.
const SCRIPT_INDENT: usize = 10;
/// Ubuntu restricts user namespaces by default.
const ALLOW_NAMESPACES: &str = "sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0";

/// The secret with which the images are encrypted, because everyone who can read a repository can download its artifacts.
const IMAGES_KEY: &str = "SQUALL_IMAGES_KEY";
/// The last steps of the first job. Images are large, but are kept long enough to replay a failure with them.
const SAVE_IMAGES: &str = r#"@SETUP@
      - name: images
        run: @SCRIPT@
      - name: encrypt
        env:
          SQUALL_IMAGES_KEY: ${{ secrets.SQUALL_IMAGES_KEY }}
        run: |
          : "${SQUALL_IMAGES_KEY:?the job needs this secret}"
          mkdir "$RUNNER_TEMP/encrypted"
          tar -cC "$RUNNER_TEMP" images |
            openssl enc -aes-256-cbc -pbkdf2 -pass env:SQUALL_IMAGES_KEY -out "$RUNNER_TEMP/encrypted/images.tar.enc"
      - uses: actions/upload-artifact@v7
        with:
          name: images
          path: ${{ runner.temp }}/encrypted
          retention-days: 7
          overwrite: true"#;
const GET_IMAGES: &str = r#"
      - uses: actions/download-artifact@v8
        with:
          name: images
          path: ${{ runner.temp }}/encrypted
      - name: decrypt
        env:
          SQUALL_IMAGES_KEY: ${{ secrets.SQUALL_IMAGES_KEY }}
        run: |
          openssl enc -d -aes-256-cbc -pbkdf2 -pass env:SQUALL_IMAGES_KEY -in "$RUNNER_TEMP/encrypted/images.tar.enc" |
            tar -xC "$RUNNER_TEMP"
          rm -r "$RUNNER_TEMP/encrypted""#;
/// The shared images take precedence over any that `--setup` has built or named.
const USE_IMAGES: &str = "export SQUALL_IMAGES=\"$RUNNER_TEMP/images:${SQUALL_IMAGES-}\"\n";

pub(super) fn workflow(
    job: &JobCommand,
    soak: &SoakOptions,
    inputs: Option<&Inputs>,
    mut variables: SecretVariables,
) -> anyhow::Result<String> {
    ensure!(job.shards <= MATRIX_MAX, "a GitHub matrix has at most {MATRIX_MAX} jobs; reduce --shards");
    let minutes = soak.timeout_minutes() + MARGIN_MINUTES;
    ensure!(
        minutes <= JOB_MINUTES_MAX,
        "GitHub ends a job after {JOB_MINUTES_MAX} minutes; use a --timeout of at most {}m, and more --shards",
        JOB_MINUTES_MAX - MARGIN_MINUTES
    );
    let namespaces = if soak.simulates_programs() { step(ALLOW_NAMESPACES) } else { String::new() };
    let soak_command = soak.shard_command(soak.threads(), "GITHUB_RUN_NUMBER", &mut variables);
    let install = without_secrets(job.install.as_deref().expect("clap requires the flag"), &mut variables);
    let setup =
        job.setup.as_deref().map(|code| step(&without_secrets(code, &mut variables))).unwrap_or_default();
    let (save_images, get_images, use_images) = match inputs.map(image_script::script).transpose()?.flatten()
    {
        Some(code) => {
            (fill(SAVE_IMAGES, &[("SETUP", &setup), ("SCRIPT", &script(&code))]), GET_IMAGES, USE_IMAGES)
        }
        None => (String::new(), "", ""),
    };
    let shards: Vec<String> = (0..job.shards).map(|shard| shard.to_string()).collect();
    let shard = format!(
        "{use_images}run=squall-results shard=$SHARD{}\n# The share of vacuous seeds counts over all shards.\n{soak_command} || [ $? = 4 ]",
        require_variables(variables.0.keys())
    );
    let references = variables.0.keys().map(|name| format!("\n      {name}: ${{{{ secrets.{name} }}}}"));
    let environment = if variables.0.is_empty() {
        String::new()
    } else {
        format!("\n    env:{}", references.collect::<String>())
    };
    print_names("set these secrets of the repository, with `gh secret set NAME`", variables.0.into_keys());
    if !save_images.is_empty() {
        print_names(
            "create the key that encrypts the images",
            [format!("openssl rand -hex 32 | gh secret set {IMAGES_KEY}")],
        );
    }
    Ok(fill(
        include_str!("github.yaml.in"),
        &[
            ("NAME", &job.name),
            ("INSTALL", &script(&install)),
            ("ENVIRONMENT", &environment),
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

/// Returns shell code that takes its secrets from `variables`. Code without any stays as it is.
fn without_secrets(code: &str, variables: &mut SecretVariables) -> String {
    let word = variables.word(code, shell_word);
    if word == shell_word(code) { code.to_owned() } else { format!("eval {word}") }
}

fn step(code: &str) -> String {
    format!("\n      - run: {}", script(code))
}

/// Returns shell code as the value of a step's `run` key, in which GitHub finds no expression to expand.
fn script(code: &str) -> String {
    let code = if code.contains("${{") { format!("eval {}", shell_word(code)) } else { code.to_owned() };
    yaml_block(&(code + "\n"), SCRIPT_INDENT)
}
