//! `squall open` and the flag `--open`: show a report in the user's browser.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;

use squall_pipeline::store::below;

use super::console::{error_text, print_error};
use super::exit::Exit;

/// Show the HTML report of `squall run` or `squall soak` in the browser
#[derive(Args, Debug, Default)]
#[command(
    after_help = "If the run was shrunk, this opens the shrunk run's report. Set the BROWSER environment variable \
     to choose the browser."
)]
pub(super) struct OpenCommand {
    /// A result directory of `squall run` or `squall soak` [default: the latest one]
    #[arg(value_name = "PATH")]
    path: Option<PathBuf>,
}

impl OpenCommand {
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let results = std::env::var_os("SQUALL_RESULTS").map_or_else(|| "results".into(), PathBuf::from);
        show(&self.path.unwrap_or_else(|| results.join("latest")))?;
        Ok(Exit::Valid)
    }
}

/// The `--open` flag, which opens the report when a command finishes.
#[derive(Args, Clone, Copy, Debug)]
pub(super) struct OpenFlag {
    /// Show the report in the browser
    #[arg(long, help_heading = "Output")]
    pub(super) open: bool,
}

impl OpenFlag {
    /// Opens an HTML page or a directory's report if `--open` is set. Errors are printed but do not change the exit
    /// code.
    pub(super) fn show(self, path: impl AsRef<Path>) {
        if self.open
            && let Err(error) = show(path.as_ref())
        {
            print_error(&error_text(&error));
        }
    }
}

/// Returns the `shrunk` subdirectory of a result directory, or `path` itself if there is none.
pub(super) fn shrunk_or_original(path: &Path) -> anyhow::Result<PathBuf> {
    let shrunk = path.is_dir().then(|| below(path, "shrunk")).transpose()?;
    Ok(shrunk.filter(|shrunk| shrunk.is_dir()).unwrap_or_else(|| path.to_owned()))
}

fn show(path: &Path) -> anyhow::Result<()> {
    let mut page = shrunk_or_original(path)?;
    if page.is_dir() {
        let index = below(&page, "index.html")?;
        page = if index.exists() { index } else { below(&page, "report.html")? };
    }
    let page = page
        .canonicalize()
        .with_context(|| format!("there is no report in {}; pass a run directory", path.display()))?;
    let started = match std::env::var("BROWSER").ok().filter(|browser| !browser.is_empty()) {
        Some(browser) => std::process::Command::new(browser).arg(&page).spawn().map(drop),
        None => open::that_detached(&page),
    };
    started
        .with_context(|| format!("cannot start a browser; set BROWSER, or open {} yourself", page.display()))
}
