//! `squall open` and the flag `--open`: show a report in the user's browser.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use squall_files::results::below;
use squall_soak::store::{first_failure, is_soak};

use super::console::{Console, error_text, print_error};
use super::exit::Exit;
use super::result_path::{default_results, latest, smallest};

/// Show the HTML report of `squall run` or `squall soak` in the browser
#[derive(Args, Debug, Default)]
#[command(
    after_help = "If the run was shrunk, this opens the shrunk run's report. The page's path is printed too. Set the \
     BROWSER environment variable to choose the browser."
)]
pub(super) struct OpenCommand {
    /// A result directory of `squall run` or `squall soak` [default: the latest one]
    #[arg(value_name = "PATH")]
    path: Option<PathBuf>,
}

impl OpenCommand {
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let page = find_page(&self.path.map_or_else(|| latest(&default_results()), Ok)?)?;
        // A browser that starts may still show nothing, as on a remote machine.
        Console::new(false, false).say_verbatim(format!("report: {}", page.display()));
        start_browser(&page)?;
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
            && let Err(error) = find_page(path.as_ref()).and_then(|page| start_browser(&page))
        {
            print_error(&error_text(&error));
        }
    }
}

/// Returns the absolute path of the page that shows a run or a soak. `path` may also be that page.
fn find_page(path: &Path) -> anyhow::Result<PathBuf> {
    // A soak has no page of its own before it ends.
    let lacks_index = is_soak(path) && !below(path, "index.html")?.exists();
    let failure = if lacks_index { first_failure(path)? } else { None };
    let mut page = smallest(failure.as_deref().unwrap_or(path))?;
    if page.is_dir() {
        let index = below(&page, "index.html")?;
        page = if index.exists() { index } else { below(&page, "report.html")? };
    }
    page.canonicalize()
        .with_context(|| format!("there is no report in {}; pass a run directory", path.display()))
}

fn start_browser(page: &Path) -> anyhow::Result<()> {
    let advice = || format!("cannot start a browser; set BROWSER, or open {} yourself", page.display());
    match std::env::var("BROWSER").ok().filter(|browser| !browser.is_empty()) {
        Some(browser) => std::process::Command::new(browser).arg(page).spawn().map(drop).with_context(advice),
        // This error is a debug dump of the last launcher that was tried.
        None => open::that_detached(page).map_err(|_| anyhow::anyhow!(advice())),
    }
}
