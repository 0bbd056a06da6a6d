//! Writes the script that builds or pulls the container images of a soak once, and saves them for all shards.
//!
//! Two builds of a Dockerfile differ at least in their timestamps, and a tag can move between two pulls. Shards with
//! different images could not be merged. Compose lists its images when the script runs, so they may change later.

use std::collections::BTreeSet;
use std::fmt::Write;

use squall_pipeline::programs::{Inputs, compose_services};

use super::project_files;
use super::quoting::{fill, shell_word};

/// Returns the script, which leaves its archive in `$RUNNER_TEMP/images`. Returns `None` if there is nothing to share.
pub(super) fn script(inputs: &Inputs) -> anyhow::Result<Option<String>> {
    // An image that is named by its path is a file of the project.
    let mut shared: Vec<_> = inputs.images.iter().filter(|image| !image.origin.is_path).collect();
    if shared.is_empty() {
        return Ok(None);
    }
    let mut list = String::new();
    if let Some(compose) = &inputs.compose {
        let directory = project_files::relative(&compose.directory())?;
        if !directory.as_os_str().is_empty() {
            write!(list, "\ncd {}", shell_word(&format!("./{}", directory.display())))?;
        }
        let options: String =
            compose.tool_options().iter().flat_map(|word| [" ".into(), shell_word(word)]).collect();
        write!(
            list,
            "\n# If two services build the same image, the first attempt can fail with \"already exists\"."
        )?;
        write!(list, "\ndocker compose{options} build || docker compose{options} build")?;
        write!(list, "\ndocker compose{options} config --images >\"$images/names.txt\"")?;
        let services = compose_services(&compose.path).map_err(anyhow::Error::msg)?;
        shared.retain(|image| services.iter().all(|(service, _)| *service != image.role));
    }
    for name in shared.iter().map(|image| &image.origin.name).collect::<BTreeSet<_>>() {
        write!(list, "\nprintf '%s\\n' {} >>\"$images/names.txt\"", shell_word(name))?;
    }
    // Otherwise a failed pull must fail this job, because rerunning the failed shards would not repeat it.
    let if_missing = if inputs.images.iter().any(|image| image.origin.bundle.is_some()) {
        " ||\n    continue # The project has an archive of its own, in which the shards may find the image."
    } else {
        ""
    };
    let script = fill(include_str!("images.sh.in"), &[("LIST", &list), ("IF_MISSING", &if_missing)]);
    Ok(Some(script.trim_end().to_owned()))
}
