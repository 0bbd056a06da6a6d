//! Reads soak directories and writes the merged directory.
//!
//! The merged directory is written under a hidden name and renamed when complete. It has the normal soak layout, so it
//! can be merged again. The caller chooses which seed records and failures to include.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, BufWriter, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use squall_files::results::{
    StoreError, below, create_directory, files_below, read_below, stage, sync_directory, write_new,
};
use squall_files::{Staged, parent};
use squall_pipeline::invocation::Invocation;
use squall_pipeline::record::RunRecord;
use squall_pipeline::store::run_directory::{record_text, stored_record};

use super::lines::read_lines;
use super::soak_directory::{CONFIG, FAILURES, LINES, SoakPages, is_finished, write_pages};

/// The maximum directory depth when copying a stored failure.
const DEPTH_MAX: usize = 4;

/// A soak directory opened for reading. The soak may be unfinished.
#[derive(Debug)]
pub struct SoakSource {
    path: PathBuf,
    config: String,
    lines: RefCell<BufReader<File>>,
}

impl SoakSource {
    /// Opens the directory of a soak for reading.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory holds no soak or cannot be read.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let lines_path = below(path, LINES)?;
        if !below(path, CONFIG)?.is_file() {
            return Err(StoreError::NotASoak { path: path.to_owned() });
        }
        let config = String::from_utf8_lossy_owned(read_below(path, CONFIG)?);
        let lines = File::open(&lines_path).map_err(StoreError::refused("read", &lines_path))?;
        Ok(Self { path: path.to_owned(), config, lines: RefCell::new(BufReader::new(lines)) })
    }

    /// Returns the path of the soak's directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the text of `soak.json`.
    pub fn config(&self) -> &str {
        &self.config
    }

    /// Returns true if the soak has run to its end.
    pub(crate) fn is_finished(&self) -> bool {
        is_finished(&self.path)
    }

    /// Passes every complete line with its offset to `take`. Returns true if an incomplete line follows.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or `take` rejects a line.
    pub fn lines(&self, take: &mut dyn FnMut(u64, &str) -> Result<(), String>) -> Result<bool, StoreError> {
        Ok(read_lines(&self.path.join(LINES), take)?.is_torn)
    }

    /// Reads the line of `seeds.jsonl` that begins at this offset.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    pub fn line_at(&self, offset: u64) -> Result<String, StoreError> {
        let mut lines = self.lines.borrow_mut();
        let mut text = String::new();
        let read = lines.seek(SeekFrom::Start(offset)).and_then(|_| lines.read_line(&mut text));
        read.map_err(StoreError::refused("read", &self.path.join(LINES)))?;
        Ok(text.trim_end_matches('\n').to_owned())
    }
}

/// A merged soak directory that is still being written.
#[derive(Debug)]
pub struct MergedDirectory {
    path: PathBuf,
    unfinished: Staged,
    lines: BufWriter<File>,
}

impl MergedDirectory {
    /// Checks that a merge into `path` would replace nothing but the unchanged result of an earlier one.
    ///
    /// # Errors
    ///
    /// Returns an error if `path` holds anything else.
    pub fn check(path: &Path) -> Result<(), StoreError> {
        squall_files::check_directory(path).map_err(StoreError::refused("merge into", path))
    }

    /// Creates the staging directory for a merged soak, which git ignores. An earlier merge at `path` is replaced when
    /// this one finishes.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be created.
    pub fn begin(path: &Path, config: &str) -> Result<Self, StoreError> {
        create_directory(parent(path))?;
        let unfinished = stage(path)?;
        squall_files::ignore_in_git(&unfinished.path()).map_err(StoreError::refused("write", path))?;
        write_new(&unfinished.path().join(CONFIG), config.as_bytes())?;
        let lines_path = unfinished.path().join(LINES);
        let lines = File::create_new(&lines_path).map_err(StoreError::refused("write", &lines_path))?;
        Ok(Self { path: path.to_owned(), unfinished, lines: BufWriter::new(lines) })
    }

    /// Returns the hidden directory that holds the files until the merge finishes.
    pub(crate) fn staging_path(&self) -> PathBuf {
        self.unfinished.path()
    }

    /// Appends a seed record to `seeds.jsonl`.
    ///
    /// # Errors
    ///
    /// Returns an error if the line cannot be written.
    pub fn add_line(&mut self, line: &str) -> Result<(), StoreError> {
        assert!(!line.contains('\n'), "each seed has one line");
        writeln!(self.lines, "{line}").map_err(StoreError::refused("write", &self.path.join(LINES)))
    }

    /// Copies a stored failure, and returns the path that it will have once the merge finishes.
    pub(crate) fn copy_failure(
        &self,
        invocation: &Invocation,
        from: &Path,
        record: &RunRecord,
    ) -> Result<PathBuf, StoreError> {
        self.copy_failure_as(&format!("{}-{:#x}", record.run.mode, record.run.seed), invocation, from, record)
    }

    /// Copies a stored failure into the merged directory under the given name.
    pub fn copy_failure_as(
        &self,
        name: &str,
        invocation: &Invocation,
        from: &Path,
        record: &RunRecord,
    ) -> Result<PathBuf, StoreError> {
        let copy = below(&self.unfinished.path().join(FAILURES), name)?;
        create_directory(&copy)?;
        for path in files_below(from, DEPTH_MAX)?.iter().filter(|path| **path != from.join("run.json")) {
            let target = copy.join(path.strip_prefix(from).expect("the file is below the directory"));
            create_directory(parent(&target))?;
            write_new(&target, &fs::read(path).map_err(StoreError::refused("read", path))?)?;
        }
        let directory = self.path.join(FAILURES).join(name);
        write_new(
            &copy.join("run.json"),
            record_text(&stored_record(record, &directory, invocation)).as_bytes(),
        )?;
        Ok(directory)
    }

    /// Writes the summary and the pages, and moves the directory to its final path.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be written or the directory cannot be moved.
    pub fn finish(mut self, pages: &SoakPages) -> Result<PathBuf, StoreError> {
        let lines = self.path.join(LINES);
        self.lines.flush().map_err(StoreError::refused("write", &lines))?;
        self.lines.get_ref().sync_all().map_err(StoreError::refused("write", &lines))?;
        write_pages(&self.unfinished.path(), pages)?;
        squall_files::publish_directory(self.unfinished, &self.path)
            .map_err(StoreError::refused("merge into", &self.path))?;
        sync_directory(parent(&self.path))?;
        Ok(self.path)
    }
}
