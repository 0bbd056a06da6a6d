//! The flags that name a file to write. All of them are checked before a command begins.

use std::path::{Path, PathBuf};

use clap::ArgMatches;
use clap::builder::{PathBufValueParser, TypedValueParser};
use squall_files::FileKind;
use squall_files::results::{StoreError, check_output, ensure_different, write_file};

/// A path of the user's choice, and what a command writes there.
#[derive(Clone, Debug)]
pub(crate) struct OutputFile {
    pub(crate) path: PathBuf,
    kind: FileKind,
}

impl OutputFile {
    /// Returns the parser of a flag that names a file of this kind.
    pub(crate) fn parser(kind: FileKind) -> impl TypedValueParser<Value = Self> {
        PathBufValueParser::new().map(move |path| Self { path, kind })
    }

    pub(crate) fn write(&self, text: &str) -> Result<(), StoreError> {
        write_file(&self.path, self.kind, text.as_bytes())
    }
}

/// Checks that no output of a command line is one of its inputs, another output, or a file that Squall did not write.
pub(crate) fn check_all(matches: &ArgMatches) -> anyhow::Result<()> {
    let Some((_, matches)) = matches.subcommand() else { return Ok(()) };
    let outputs = values::<OutputFile>(matches);
    for (index, OutputFile { path, kind }) in outputs.iter().enumerate() {
        values::<PathBuf>(matches).iter().try_for_each(|input| ensure_different(path, input))?;
        let is_repeated = outputs[..index].iter().any(|other| is_same_new_file(path, &other.path));
        anyhow::ensure!(!is_repeated, "two flags write to {}; give each its own file", path.display());
        check_output(path, *kind)?;
    }
    Ok(())
}

/// Returns true if two paths that need not exist name the same file, unless it is a device such as `/dev/null`.
fn is_same_new_file(one: &Path, other: &Path) -> bool {
    (one.is_file() || !one.exists()) && std::path::absolute(one).ok() == std::path::absolute(other).ok()
}

/// Returns the values of all arguments of one type.
fn values<T: Clone + Send + Sync + 'static>(matches: &ArgMatches) -> Vec<&T> {
    matches.ids().filter_map(|id| matches.try_get_many::<T>(id.as_str()).ok()?).flatten().collect()
}
