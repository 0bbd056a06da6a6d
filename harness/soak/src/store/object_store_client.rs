//! An object store client based on the `object_store` crate.
//!
//! Credentials, region and endpoint come from the `AWS_…` environment variables.

use object_store::path::Path as Key;
use object_store::{ObjectStore, ObjectStoreExt, PutPayload, parse_url_opts};
use tokio::runtime::{Builder, Runtime};

use super::objects::{Listing, Objects};

/// A client for one object store location, with the async runtime that drives its requests.
#[derive(Debug)]
struct ObjectStoreClient {
    store: Box<dyn ObjectStore>,
    root: Key,
    runtime: Runtime,
}

/// Returns a client for an address such as `s3://bucket/prefix` or `file:///directory`. Nothing is sent yet.
pub(super) fn connect(address: &str) -> Result<Box<dyn Objects>, String> {
    let url: url::Url = address.parse().map_err(|error: url::ParseError| error.to_string())?;
    if !matches!(url.scheme(), "s3" | "s3a" | "file") {
        return Err(format!("{:?} is not a supported kind of object store", url.scheme()));
    }
    // The HTTP client has no built-in crypto provider. Installing one fails only if one is already installed.
    #[expect(deprecated, reason = "the provider that replaces ring compiles a large C library")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let settings = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .filter(|(name, _)| name.starts_with("AWS_"));
    let (store, root) = parse_url_opts(&url, settings).map_err(|error| error.to_string())?;
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start a network client: {error}"))?;
    Ok(Box::new(ObjectStoreClient { store, root, runtime }))
}

impl ObjectStoreClient {
    fn key(&self, key: &str) -> Key {
        key.split('/').filter(|part| !part.is_empty()).fold(self.root.clone(), |key, part| key.join(part))
    }
}

impl Objects for ObjectStoreClient {
    fn list(&self, key: &str) -> Result<Listing, String> {
        let listed = self.runtime.block_on(self.store.list_with_delimiter(Some(&self.key(key))));
        let listed = listed.map_err(|error| error.to_string())?;
        // Soaks never write hidden files. An entry without a file name is the listed key itself.
        let name = |key: &Key| key.filename().filter(|name| !name.starts_with('.')).map(str::to_owned);
        let mut directories: Vec<String> = listed.common_prefixes.iter().filter_map(name).collect();
        let objects = listed.objects.iter();
        let mut objects: Vec<_> =
            objects.filter_map(|object| Some((name(&object.location)?, object.size))).collect();
        directories.sort();
        objects.sort();
        Ok((directories, objects))
    }

    fn get(&self, key: &str) -> Result<Vec<u8>, String> {
        let got = self.runtime.block_on(async { self.store.get(&self.key(key)).await?.bytes().await });
        got.map(|bytes| bytes.to_vec()).map_err(|error: object_store::Error| error.to_string())
    }

    fn put(&self, key: &str, bytes: Vec<u8>) -> Result<(), String> {
        let put = self.runtime.block_on(self.store.put(&self.key(key), PutPayload::from(bytes)));
        put.map(drop).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use crate::store::RemoteStore;

    #[test]
    fn a_wrong_address_is_refused_with_an_example_of_a_right_one() {
        for (address, reason) in [
            ("results", "relative URL without a base"),
            ("ftp://host/folder", "\"ftp\" is not a supported kind of object store"),
            ("s3:///no-bucket", ""),
        ] {
            let error = RemoteStore::open(address).expect_err("rejected").to_string();
            assert!(error.contains(reason) && error.contains("such as s3://bucket/prefix"), "{error}");
        }
    }
}
