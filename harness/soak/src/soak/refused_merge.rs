//! Explains why two soaks cannot be merged: which inputs or options differ, and what to do.

use std::collections::BTreeSet;
use std::path::Path;

use squall_pipeline::store::build::squall_part;
use squall_pipeline::store::have_other_files;
use squall_pipeline::store::input_checksums::InputChecksums;

use super::config::SoakConfig;
use crate::store::soak_host::{SoakHost, named_files};

const SAME_SOAK: &str = "pass only results of `squall soak` with the same options, made by the same build";
const SAME_INPUTS: &str =
    "run all shards with the same files and variables, or merge the results of each system separately";
const SAME_IMAGES: &str = "two builds of an image differ, so build or pull each image once, and give all shards the archive \
                           that `docker save` writes";

/// Completes the sentence "they differ in …" for the soaks in two directories. `setting` is what
/// [`SoakConfig::difference`] has returned for their configurations.
pub(super) fn explain(directories: [&Path; 2], [one, other]: [&SoakConfig; 2], setting: &str) -> String {
    let [one_squall, other_squall] = [one, other].map(|config| squall_part(&config.build));
    let named = if one.schema != other.schema {
        setting.to_owned()
    } else if have_other_files(&one.build, &other.build) {
        if let Some(explanation) = other_inputs(directories) {
            return explanation;
        }
        setting.to_owned()
    } else if one_squall != other_squall {
        format!("the build of Squall: {one_squall} and {other_squall}")
    } else if one.build != other.build {
        "--assume-synced".to_owned()
    } else if one.guided == other.guided && one.requested != other.requested {
        other_options(one, other, setting)
    } else {
        setting.to_owned()
    };
    format!("{named}; {SAME_SOAK}")
}

/// Names the images, files and services that differ. Returns `None` if a soak has no record of them.
fn other_inputs(directories: [&Path; 2]) -> Option<String> {
    let inputs = |directory| -> Option<InputChecksums> { SoakHost::read(directory).ok()??.inputs };
    let (one, other) = (inputs(directories[0])?, inputs(directories[1])?);
    let images = one.images.differences(&other.images);
    let parts = [
        listed("the image", &images),
        listed("the file", &one.files.differences(&other.files)),
        listed("the settings or variables of the service", &one.services.differences(&other.services)),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    let remedy = if images.is_empty() { SAME_INPUTS } else { SAME_IMAGES };
    (!parts.is_empty()).then(|| format!("{}; {remedy}", parts.join(", and in ")))
}

/// Returns the noun, in the plural if necessary, and the first names. Another machine wrote those, so they are untrusted.
fn listed(noun: &str, names: &BTreeSet<String>) -> Option<String> {
    let plural = if names.len() > 1 { "s" } else { "" };
    (!names.is_empty())
        .then(|| format!("{noun}{plural} {}", named_files(names).replace(char::is_control, " ")))
}

fn other_options(one: &SoakConfig, other: &SoakConfig, setting: &str) -> String {
    let [one_flags, other_flags] = [one, other].map(|config| match config.requested.flags().trim_start() {
        "" => "the defaults".to_owned(),
        flags => format!("`{}`", flags.replace(char::is_control, " ")),
    });
    if one_flags == other_flags {
        return "the contents of their --plan file".into();
    }
    format!("{setting}: one has {one_flags}, and the other {other_flags}")
}
