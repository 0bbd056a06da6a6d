//! Lists the images in a bundle, using the `manifest.json` from `docker save` or the `index.json` of an OCI layout.

use std::collections::BTreeMap;
use std::io;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::bundle::Bundle;

/// The annotation keys that may hold an image's name.
const NAMES: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];
/// The media types of manifests and indexes. The OCI layout specification requires that others be ignored.
const MEDIA_TYPES: [&str; 4] = [
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
];
/// The CPU architecture of the images that can run, by its name in image manifests.
pub(crate) const ARCHITECTURE: &str =
    if cfg!(all(target_os = "linux", target_arch = "aarch64")) { "arm64" } else { "amd64" };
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
    /// The digests of the image's manifest and of the indexes that lead to it.
    #[serde(skip)]
    digests: Vec<String>,
    /// False for an archive from `docker save`, which may omit or rewrite the registry's manifests.
    #[serde(skip)]
    keeps_digests: bool,
}

impl Listed {
    pub(crate) fn names(&self) -> &[String] {
        self.names.as_deref().unwrap_or_default()
    }

    /// Returns true if `name` refers to this image. If it pins a digest, its tag is ignored, as in Docker.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        let has_digest = |(_, pinned)| self.digests.iter().any(|own| own == pinned);
        name.split_once('@').is_some_and(has_digest)
            || self.names().iter().any(|own| short(own) == short(name))
    }
}

/// Returns the tag that stands for the digest that a name pins. Docker's classic store saves neither the digest nor the
/// name of such an image, so only a tag can tell two of them apart.
fn digest_tag(name: &str) -> Option<String> {
    let (_, digest) = name.split_once('@')?;
    Some(format!("pinned:{}", digest.split_once(':')?.1))
}

/// Returns the image whose tag stands for the digest that `name` pins.
pub(crate) fn tagged_for_digest<'a>(all: &'a [Listed], name: &str) -> Option<&'a Listed> {
    let tag = digest_tag(name)?;
    all.iter().find(|one| one.has_name(&tag))
}

/// Describes the images of a bundle that lacks the image `name`.
pub(crate) fn describe_without(all: &[Listed], name: &str) -> String {
    let names: Vec<_> = all.iter().flat_map(Listed::names).collect();
    match digest_tag(name) {
        Some(tag) => format!(
            "{names:?}, but no manifest with that digest; `docker save` may drop digests, so run `docker tag {name} {tag}` \
             and save that tag"
        ),
        None => format!("{names:?}"),
    }
}

/// Returns the image that a name with a pinned digest probably refers to, in an archive that has lost its digests. That
/// is the one with the name's explicit tag, or else the only one without a tag, since saving by digest drops the tag.
pub(crate) fn unverified_match<'a>(all: &'a [Listed], name: &str) -> Option<&'a Listed> {
    let (name, _) = name.split_once('@')?;
    let has_tag = name.rsplit('/').next()?.contains(':');
    let candidates = || all.iter().filter(|one| !one.keeps_digests);
    let mut untagged = candidates().filter(|one| one.names().is_empty());
    let only_untagged = untagged.next().filter(|_| untagged.next().is_none());
    candidates().find(|one| has_tag && one.has_name(name)).or(only_untagged)
}

/// Returns true if two image names differ at most in their tags, digests and default prefixes.
pub fn is_same_repository(one: &str, other: &str) -> bool {
    fn repository(name: &str) -> &str {
        let name = short(name.split_once('@').map_or(name, |(name, _)| name));
        name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name)
    }
    repository(one) == repository(other)
}

/// Strips the default prefixes and tag that engines add to an image name.
fn short(name: &str) -> &str {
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
    #[serde(rename = "mediaType")]
    media_type: Option<String>,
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
        self.os == "linux" && self.architecture == ARCHITECTURE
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
    let is_known =
        |one: &Descriptor| one.media_type.as_deref().is_none_or(|kind| MEDIA_TYPES.contains(&kind));
    let (own, others): (Vec<_>, Vec<_>) = manifests.into_iter().flatten().filter(is_known).partition(can_run);
    if own.is_empty() { others } else { own }
}

pub(crate) fn list(bundle: &Bundle) -> io::Result<Vec<Listed>> {
    if bundle.file("manifest.json").is_err() {
        return list_index(bundle);
    }
    let mut all: Vec<Listed> = read(bundle, "manifest.json")?;
    // Newer engines add an index. It has the digests, and the names that containerd drops if images share a manifest.
    let index = read::<Manifest>(bundle, "index.json").ok().and_then(|index| index.manifests);
    for indexed in fitting(index).into_iter().filter_map(|top| follow(bundle, top).ok()) {
        if let Some(same) = all.iter_mut().find(|one| one.configuration == indexed.configuration) {
            // A reference without a colon is a bare tag, and one with a digest is not a name.
            let is_new = |name: &&String| name.contains(':') && !name.contains('@') && !same.has_name(name);
            let names: Vec<String> = indexed.names().iter().filter(is_new).cloned().collect();
            same.names.get_or_insert_default().extend(names);
            same.digests.extend(indexed.digests);
        }
    }
    Ok(all)
}

fn list_index(bundle: &Bundle) -> io::Result<Vec<Listed>> {
    if bundle.file("index.json").is_err() {
        return Err(io::Error::other("it has neither manifest.json nor index.json"));
    }
    let index: Manifest = read(bundle, "index.json")?;
    fitting(index.manifests).into_iter().map(|top| follow(bundle, top)).collect()
}

/// Resolves an OCI index entry to the image that it refers to.
fn follow(bundle: &Bundle, mut entry: Descriptor) -> io::Result<Listed> {
    let names = Some(NAMES.iter().filter_map(|key| entry.annotations.remove(*key)).collect());
    let mut digests = Vec::new();
    for _ in 0..DEPTH_MAX {
        digests.push(entry.digest.clone());
        let Manifest { manifests, config, layers } = read(bundle, &entry.file())?;
        if let Some(config) = config {
            let layers = layers.iter().flatten().map(Descriptor::file).collect();
            return Ok(Listed { names, configuration: config.file(), layers, digests, keeps_digests: true });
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
