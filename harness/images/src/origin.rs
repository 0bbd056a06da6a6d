//! Records where an image was found. An old archive takes precedence over a rebuilt image, so each run names its sources.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The name under which an image was requested, and the place that had it.
#[derive(Clone, Debug)]
pub struct Origin {
    pub name: String,
    /// The archive or layout that had the image, unless a container engine had it.
    pub bundle: Option<PathBuf>,
    /// True if the name is the path of that bundle.
    pub is_path: bool,
    /// The path of a bundle, or the name of a container engine.
    pub(crate) source: String,
    /// True if the name pins a digest that the source does not record.
    pub(crate) is_unverified: bool,
}

impl Origin {
    pub(crate) fn of_engine(name: &str, engine: &str) -> Self {
        Self { name: name.into(), bundle: None, is_path: false, source: engine.into(), is_unverified: false }
    }

    /// Returns one sentence per source.
    pub fn describe<'a>(origins: impl Iterator<Item = &'a Self>) -> Vec<String> {
        let mut sources: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
        for Self { name, source, is_unverified, .. } in origins {
            sources.entry((source, *is_unverified)).or_default().insert(name);
        }
        let sentence = |((source, is_unverified), names): (_, BTreeSet<&str>)| {
            let caveat = if is_unverified { ", whose pinned digests cannot be verified there" } else { "" };
            format!("images from {source}{caveat}: {}", Vec::from_iter(names).join(", "))
        };
        sources.into_iter().map(sentence).collect()
    }
}
