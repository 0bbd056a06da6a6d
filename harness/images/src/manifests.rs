//! Lists the images in a bundle, using the `manifest.json` from `docker save` or the `index.json` of an OCI layout.

use std::collections::BTreeMap;
use std::io;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::bundle::Bundle;

/// The annotation keys that may hold an image's name.
const NAMES: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];
/// The maximum nesting depth of image indexes.
const DEPTH_MAX: usize = 4;

/// An image listed in a bundle: its tags and the file names of its configuration and layers.
#[derive(Debug, Deserialize)]
pub(crate) struct Listed {
    #[serde(rename = "RepoTags")]
    names: Option<Vec<String>>,
    #[serde(rename = "Config")]
    pub(crate) configuration: String,
    #[serde(rename = "Layers")]
    pub(crate) layers: Vec<String>,
}

impl Listed {
    pub(crate) fn names(&self) -> &[String] {
        self.names.as_deref().unwrap_or_default()
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.names().iter().any(|own| short(own) == short(name))
    }
}

/// Strips the default prefixes and tag that engines add to an image name. Also strips the registry digest, which
/// archives do not preserve.
fn short(name: &str) -> &str {
    let name = name.split_once('@').map_or(name, |(name, _)| name);
    let prefixes = ["docker.io/", "localhost/", "library/"].into_iter();
    let name = prefixes.fold(name, |name, prefix| name.strip_prefix(prefix).unwrap_or(name));
    name.strip_suffix(":latest").unwrap_or(name)
}

/// An OCI image index or image manifest.
#[derive(Deserialize)]
struct Manifest {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    platform: Option<Platform>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Platform {
    pub(crate) os: String,
    pub(crate) architecture: String,
}

impl Platform {
    pub(crate) fn can_run(&self) -> bool {
        self.os == "linux" && self.architecture == "amd64"
    }
}

impl Descriptor {
    fn file(&self) -> String {
        format!("blobs/{}", self.digest.replace(':', "/"))
    }
}

/// Returns the manifests for this platform. If none match, returns all of them so that the error can report their
/// platform.
fn fitting(manifests: Option<Vec<Descriptor>>) -> Vec<Descriptor> {
    let can_run = |one: &Descriptor| one.platform.as_ref().is_none_or(Platform::can_run);
    let (own, others): (Vec<_>, Vec<_>) = manifests.into_iter().flatten().partition(can_run);
    if own.is_empty() { others } else { own }
}

pub(crate) fn list(bundle: &Bundle) -> io::Result<Vec<Listed>> {
    if bundle.file("manifest.json").is_ok() {
        return read(bundle, "manifest.json");
    }
    if bundle.file("index.json").is_err() {
        return Err(io::Error::other("it has neither manifest.json nor index.json"));
    }
    let index: Manifest = read(bundle, "index.json")?;
    fitting(index.manifests).into_iter().map(|top| follow(bundle, top)).collect()
}

/// Resolves an OCI index entry to the image that it refers to.
fn follow(bundle: &Bundle, mut entry: Descriptor) -> io::Result<Listed> {
    let names = Some(NAMES.iter().filter_map(|key| entry.annotations.remove(*key)).collect());
    for _ in 0..DEPTH_MAX {
        let Manifest { manifests, config, layers } = read(bundle, &entry.file())?;
        if let Some(config) = config {
            let layers = layers.iter().flatten().map(Descriptor::file).collect();
            return Ok(Listed { names, configuration: config.file(), layers });
        }
        let Some(next) = fitting(manifests).into_iter().next() else { break };
        entry = next;
    }
    Err(io::Error::other(format!("the file {:?} does not reference an image", entry.file())))
}

fn read<T: DeserializeOwned>(bundle: &Bundle, name: &str) -> io::Result<T> {
    serde_json::from_slice(&bundle.description(name)?)
        .map_err(|error| io::Error::other(format!("the file {name:?}: {error}")))
}
