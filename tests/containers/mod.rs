//! Tests clusters defined by images and Compose files. The quick tests build their images from a few host binaries.

mod archives;
mod compose;
#[cfg(unix)]
mod docker;
mod entrypoints;
mod first_boot;
#[cfg(unix)]
mod github_runner;
mod health;
#[cfg(unix)]
mod jobs;
mod machines;
mod project;
mod real_images;
#[cfg(unix)]
mod secrets;
mod volumes;
mod without_root;
