//! Exports an image from the user's Docker or Podman installation. Nothing is pulled, built or started.

use std::fs;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::bundle::{Bundle, digest};
use crate::{cache, interrupt, manifests};

pub(crate) const ENGINES: [&str; 2] = ["docker", "podman"];

/// How often to check whether the engine has exited, or has to be stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Imports an image from a container engine, unless it is already cached, and returns its cache directory.
pub(crate) fn fetch(engine: &str, name: &str, cache: &Path) -> io::Result<PathBuf> {
    let id = run(Command::new(engine).args(["image", "inspect", "--format", "{{.Id}}", "--", name]), cache)?;
    // The image ID may differ from the configuration digest, so a file maps one to the other.
    let note = cache.join(format!("{}.id", digest(&id)));
    let known = fs::read_to_string(&note).ok().filter(|name| !name.is_empty()).map(|name| cache.join(name));
    if let Some(directory) = known.filter(|directory| directory.exists()) {
        return Ok(directory);
    }
    let scratch = squall_files::TemporaryDirectory::hidden_in(cache)?;
    let archive = scratch.path().join("image.tar");
    run(Command::new(engine).args(["save", "--output"]).arg(&archive).args(["--", name]), cache)?;
    let bundle = Bundle::open(&archive, cache)?;
    let all = manifests::list(&bundle)?;
    let listed = all.iter().find(|one| one.has_name(name)).or(all.first());
    let directory = cache::unpack(
        cache,
        &bundle,
        listed.ok_or_else(|| io::Error::other("the saved archive contains no image"))?,
    )?;
    squall_files::rewrite(&note, directory.file_name().unwrap_or_default().as_encoded_bytes())?;
    Ok(directory)
}

/// Returns the cause and the remedy if `error` shows that the engine does not work at all, so that it may have the image.
pub(crate) fn breakdown(engine: &str, error: &io::Error, cache: &Path) -> Option<String> {
    let words = error.to_string().to_lowercase();
    let lacks_image = ["no such image", "image not known"].iter().any(|sign| words.contains(sign));
    // This command needs the daemon too, but no image.
    if lacks_image || run(Command::new(engine).arg("version"), cache).is_ok() {
        return None;
    }
    Some(match engine {
        "docker" if words.contains("permission denied") => {
            "this user may not use the Docker daemon; run `sudo usermod -aG docker $USER`, and log in again".into()
        }
        "docker" => {
            "the Docker daemon is not running or cannot be reached; run `sudo systemctl start docker`, or check DOCKER_HOST".into()
        }
        _ => format!("{engine} does not work; check it with `{engine} info`"),
    })
}

/// Runs a command and returns its stdout, which must fit into a pipe. If the command fails, its stderr becomes the
/// error. An interrupt kills it.
fn run(command: &mut Command, cache: &Path) -> io::Result<Vec<u8>> {
    interrupt::check()?;
    let mut errors = tempfile::tempfile_in(cache)?;
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors.try_clone()?).spawn()?;
    while child.try_wait()?.is_none() {
        if let Err(interrupted) = interrupt::check() {
            child.kill()?;
            child.wait()?;
            return Err(interrupted);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let mut output = child.wait_with_output()?;
    if !output.status.success() {
        errors.rewind()?;
        errors.read_to_end(&mut output.stderr)?;
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(output.stdout)
}
