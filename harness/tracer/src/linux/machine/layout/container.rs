//! A container's root file system: an overlay on its image, with the upper directory on the simulated disk.

use std::ffi::CString;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::linux::machine::steps::{Import, Step, text};
use crate::linux::machine::storage::stored_path;
use crate::{ContainerFiles, ContainerOptions, HostCopy, Mount, SharedVolume};

use super::{DATA_DIRECTORY, DISK, Layout, TRACKED, VOLATILE_FS, configuration, overlay_steps, staged};

/// overlayfs mount options. With `xino`, all files report the same device, and directory inode numbers do not depend on
/// kernel caches.
const OPTIONS: &str = "userxattr,xino=on";
/// The default permissions of a tmpfs.
const MEMORY_MODE: u32 = 0o1777;

impl Layout {
    /// Plans a container's root file system. The persistent and volatile file systems each hold `disk_bytes`.
    pub(in crate::linux::machine) fn of_container(
        name: &str,
        files: &ContainerFiles,
        options: &ContainerOptions,
        disk_bytes: u64,
    ) -> Self {
        let mut layout = Self::with_file_systems(disk_bytes);
        layout.steps.push(Step::Directory(text(staged("/"))));
        layout.add_writable(&files.root, None, Path::new("/"));
        layout.add_own_directories(&[("shm", "/dev/shm")]);
        layout.add_on_disk("data", DATA_DIRECTORY);
        layout.add_devices();
        layout.add_network_files(name);
        layout.add_docker_files();
        for (path, mount) in &files.mounts {
            layout.add_mount(files, options, path, mount);
        }
        for (path, mount) in &files.mounts {
            if mount.is_read_only() {
                layout.steps.push(Step::Protect(text(staged(path))));
            }
        }
        layout.cover_init();
        layout.enter(name);
        layout
    }

    /// Plans the root file system of the sandbox that holds the shared volumes.
    pub(in crate::linux::machine) fn of_storage(
        name: &str,
        volumes: &[SharedVolume],
        options: &ContainerOptions,
        disk_bytes: u64,
    ) -> Self {
        let mut layout = Self::with_file_systems(disk_bytes);
        layout.add_on_disk("root", "/");
        layout.add_own_directories(&[]);
        layout.add_devices();
        for (index, volume) in volumes.iter().enumerate() {
            let (path, contents) = (stored_path(index, Path::new("")), volume.contents.as_deref());
            layout.add_mount_point(&path, contents.is_some_and(Path::is_file));
            layout.add_volume(contents, contents.and_then(|source| options.copies.get(source)), &path);
        }
        layout.enter(name);
        layout
    }

    fn add_network_files(&mut self, name: &str) {
        self.steps.push(Step::Directory(text(staged("/squall/etc"))));
        self.add_path(Path::new("/etc"));
        for (file, content) in configuration(name) {
            if ["hosts", "hostname", "resolv.conf"].contains(&file) {
                let own = text(staged(format!("/squall/etc/{file}")));
                let place = text(staged(format!("/etc/{file}")));
                self.steps.extend([Step::Write(own.clone(), content.into()), Step::Bind(own, place)]);
            }
        }
    }

    /// Adds what Docker adds to every container, unless the image has something else there.
    fn add_docker_files(&mut self) {
        let marker = text(staged("/.dockerenv"));
        self.steps.extend([
            Step::Try(vec![Step::RequirePlain(marker.clone()), Step::Write(marker, Vec::new())], Vec::new()),
            Step::Try(vec![Step::Link(text("/proc/mounts"), text(staged("/etc/mtab")))], Vec::new()),
            Step::Mode(text(staged("/dev/shm")), MEMORY_MODE),
        ]);
    }

    fn add_mount(&mut self, files: &ContainerFiles, options: &ContainerOptions, path: &Path, mount: &Mount) {
        let (place, directory) = (text(staged(path)), format!("mount{}", self.steps.len()));
        self.add_mount_point(
            path,
            matches!(mount, Mount::Text { .. }) || mount.source().is_some_and(Path::is_file),
        );
        match mount {
            Mount::Directory => {}
            Mount::Volume { .. } => self.add_volume(Some(&files.in_image(path)), None, path),
            Mount::Empty { .. } => self.add_volume(None, None, path),
            Mount::Shared { volume, subpath, .. } => self.add_shared(&stored_path(*volume, subpath), path),
            Mount::Memory => {
                self.add_in_memory(&directory, path);
                let given = options.memory.get(path).and_then(|memory| memory.mode);
                let of_image = files.in_image(path).metadata().ok().map(|image| image.mode());
                self.steps.push(Step::Mode(place, given.or(of_image).unwrap_or(MEMORY_MODE)));
            }
            Mount::Text { text: content, mode, .. } => {
                let own = text(format!("{VOLATILE_FS}/{directory}"));
                self.steps.push(Step::Write(own.clone(), content.clone().into()));
                self.steps.extend(mode.map(|mode| Step::Mode(own.clone(), mode)));
                self.steps.push(Step::Bind(own, place));
            }
            Mount::Host { source, is_read_only: true } if source.is_file() => {
                self.steps.push(Step::Bind(text(source), place));
            }
            // Even a read-only directory may need mount points for nested mounts.
            Mount::Host { source, .. } => self.add_writable(source, options.copies.get(source), path),
        }
    }

    fn add_mount_point(&mut self, path: &Path, is_file: bool) {
        if !is_file {
            return self.add_path(path);
        }
        self.add_path(path.parent().expect("a file is in a directory"));
        let place = text(staged(path));
        self.steps.extend([Step::RequirePlain(place.clone()), Step::Write(place, Vec::new())]);
    }

    /// Mounts a volume that starts with the files and permissions of the host path `contents`, if that exists.
    fn add_volume(&mut self, contents: Option<&Path>, copy: Option<&HostCopy>, path: &Path) {
        if let Some(contents) = contents
            && let Ok(metadata) = contents.metadata()
        {
            self.add_writable(contents, copy, path);
            self.steps.push(Step::Mode(text(staged(path)), metadata.mode()));
        } else {
            self.add_on_disk(&format!("volume{}", self.steps.len()), path);
        }
    }

    /// Mounts the path `stored` of the shared storage. As in Docker, a missing directory is created.
    fn add_shared(&mut self, stored: &Path, path: &Path) {
        let ancestors: Vec<CString> = stored.ancestors().map(text).collect();
        let create = |path: CString| [Step::RequirePlain(path.clone()), Step::Directory(path)];
        self.places.shared.push(path.into());
        self.steps.push(Step::Import(Import {
            // `Storage::connect` sets this, because it changes when a snapshot is restored.
            namespace: CString::default(),
            preparation: ancestors.into_iter().rev().flat_map(create).collect(),
            source: text(stored),
            place: text(staged(path)),
        }));
    }

    /// Creates a directory and its ancestors, and forces overlayfs to copy them up to the disk.
    ///
    /// After a power loss, durable files are written directly to the upper directory. overlayfs would miss them in any
    /// directory that it has already cached as existing only in the image.
    fn add_path(&mut self, path: &Path) {
        let directories: Vec<&Path> = path.ancestors().collect();
        for directory in directories.into_iter().rev() {
            let place = text(staged(directory));
            self.steps.extend([
                Step::RequirePlain(place.clone()),
                Step::Directory(place.clone()),
                Step::Touch(place),
            ]);
        }
    }

    /// Mounts a host file or directory at `path`, with changes stored on the simulated disk.
    fn add_writable(&mut self, source: &Path, copy: Option<&HostCopy>, path: &Path) {
        let number = self.steps.len();
        let directory = format!("changes{number}");
        let (changes, work) = (format!("{DISK}/{TRACKED}/{directory}"), format!("{DISK}/work{number}"));
        let Some((parent, name)) = source.parent().zip(source.file_name()).filter(|_| source.is_file())
        else {
            self.places.add_overlay(&directory, path);
            let layers = layers(source, copy);
            return self.steps.extend(overlay_steps(&layers, &staged(path), (&changes, &work), OPTIONS));
        };
        // overlayfs works only on directories, so overlay the parent and expose just this file.
        let hidden = PathBuf::from(format!("{VOLATILE_FS}/{directory}"));
        self.places.add_overlay(Path::new(&directory).join(name), path);
        self.steps.push(Step::Directory(text(&hidden)));
        self.steps.extend(overlay_steps(&layers(parent, copy), &hidden, (&changes, &work), OPTIONS));
        self.steps.extend([
            Step::Touch(text(hidden.join(name))),
            Step::Bind(text(hidden.join(name)), text(staged(path))),
        ]);
    }
}

/// Returns the lower layers of an overlay of a host directory, the topmost first.
fn layers<'a>(directory: &'a Path, copy: Option<&'a HostCopy>) -> Vec<&'a Path> {
    match copy {
        Some(HostCopy { layer: Some(layer), is_complete: true, .. }) => vec![layer],
        Some(HostCopy { layer: Some(layer), .. }) => vec![layer, directory],
        _ => vec![directory],
    }
}
