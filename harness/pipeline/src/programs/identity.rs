//! Computes the part of the build id that identifies a system of programs, and keeps each checksum under its name.

use std::path::{Path, PathBuf};

use squall_programs::Inputs;

use crate::store::build::checksum;
use crate::store::input_checksums::InputChecksums;

/// What tells a system of programs from others.
#[derive(Debug, Default)]
pub(super) struct Identity {
    /// The suffix of the build id.
    pub(super) files_id: String,
    pub(super) checksums: InputChecksums,
}

impl Identity {
    pub(super) fn of_files(files: impl IntoIterator<Item = PathBuf>) -> Self {
        let mut identity = Self::default();
        files.into_iter().for_each(|path| identity.add_file(&path));
        identity
    }

    /// Adds the files, images and services of a cluster.
    pub(super) fn add_inputs(&mut self, inputs: &Inputs) {
        for path in &inputs.files {
            let mut images = inputs.images.iter().filter(|image| image.identity == *path).peekable();
            if images.peek().is_none() {
                self.add_file(path);
                continue;
            }
            let checksum = checksum(path);
            self.checksums.images.0.extend(images.map(|image| (image.origin.name.clone(), checksum.clone())));
            self.files_id += &format!("-{checksum}");
        }
        let mut all_settings = String::new();
        for service in &inputs.services {
            self.checksums.services.0.insert(service.name.clone(), checksum_of_text(&service.settings));
            all_settings += &service.settings;
        }
        if !all_settings.is_empty() {
            self.files_id += &format!("-{}", checksum_of_text(&all_settings));
        }
    }

    fn add_file(&mut self, path: &Path) {
        let (checksum, directory) = (checksum(path), std::env::current_dir().unwrap_or_default());
        self.files_id += &format!("-{checksum}");
        let name = path.strip_prefix(directory).unwrap_or(path).display().to_string();
        self.checksums.files.0.insert(name, checksum);
    }
}

fn checksum_of_text(text: &str) -> String {
    format!("{:x}-{:08x}", text.len(), crc32fast::hash(text.as_bytes()))
}
