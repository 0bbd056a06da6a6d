//! Image layers are applied as a container engine would apply them. A corrupt or malicious archive is rejected and
//! writes nothing outside the cache.

use std::fs;
use std::io::Write;
use std::process::Command;

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::json;
use tar::EntryType::{Fifo, GNULongName, Link, Regular, Symlink};

use super::project::{ARCHITECTURE, Layer, Project, archive, base, printed, service, sha256};
use crate::common::command::wrapped;
use crate::common::signals::signalled;

fn project(script: &str, layers: Vec<Layer>) -> Option<Project> {
    Project::new(json!({"a": service(script, json!({}))}), layers)
}

#[test]
#[ignore = "slow: .ci/run"]
fn later_layers_remove_and_replace_the_files_of_earlier_ones() {
    let first = Layer::new()
        .file("d/gone/x", "")
        .file("d/kept", "old\n")
        .file("d/opaque/old", "")
        .link(Symlink, "link", "/d");
    let second =
        Layer::new().file("d/.wh.gone", "").file("d/opaque/new", "").file("d/opaque/.wh..wh..opq", "");
    let second = second.link(Link, "d/same", "d/kept").file("link/kept", "new\n");
    let Some(project) = project("cd d; echo * */*; cat kept same", vec![first, second]) else { return };
    project.run(0, "");
    assert_eq!(project.output("a"), ["kept opaque same opaque/new", "new", "old"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_layer_may_end_with_the_last_byte_of_its_file() {
    let Some(project) = project("cat a", Vec::new()) else { return };
    let layer = Layer::new().file("a", "text\n").bytes()[..512 + 5].to_vec();
    project.write("images.tar", archive(&[base().bytes(), layer], &json!({})));
    project.run(0, "");
    assert_eq!(project.output("a"), ["text"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn zstandard_may_have_many_frames() {
    let Some(project) = project("cat a", vec![Layer::new().file("a", "text\n")]) else { return };
    let frames = |part: &[u8]| {
        let skipped = b"\x50\x2a\x4d\x18\x02\0\0\0ab".to_vec();
        [compress_to_vec(part, CompressionLevel::Uncompressed), skipped].concat()
    };
    let compressed: Vec<u8> =
        fs::read(project.path("images.tar")).unwrap().chunks(300_000).flat_map(frames).collect();
    project.write("images.tar", &compressed[..compressed.len() - 100]);
    project.run(2, "");
    project.write("images.tar", compressed);
    project.run(0, "");
    assert_eq!(project.output("a"), ["text"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn links_of_an_image_lead_nowhere_on_the_host() {
    let Some(project) = project("", Vec::new()) else { return };
    project.write("host/precious", "safe");
    let host = project.path("host");
    let links = ["out", "etc", "squall", "dev"]
        .iter()
        .fold(Layer::new(), |layer, name| layer.link(Symlink, name, &host));
    let layer = links
        .link(Symlink, "up", "../../../../../host")
        .file("out/a", "inside\n")
        .file("up/b", "")
        .file("out/.wh.precious", "");
    project.set_image(vec![layer], &json!({"WorkingDir": "/out/work", "Volumes": {"/out/volume": {}}}));
    project.set_services(json!({"a": service("cat /out/a; echo >/out/c", json!({"secrets": [{"source": "key", "target": "/out/key"}]}))}));
    project.run(0, "");
    assert_eq!(project.output("a"), ["inside"]);
    assert_eq!(fs::read_dir(&host).unwrap().count(), 1);
    assert_eq!(fs::read(host.join("precious")).unwrap(), b"safe");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_bad_archive_gets_an_error_and_leaves_nothing_in_the_cache() {
    let Some(project) = project("", Vec::new()) else { return };
    let of = |layer: Layer| archive(&[layer.bytes()], &json!({}));
    let good = String::from_utf8(of(Layer::new().file("a", "content"))).unwrap();
    let cases = [
        (of(Layer::new().file("../../x", "")), "layer 1: the entry \"../../x\": a path with `..`"),
        (of(Layer::new().link(Link, "x", "/etc/passwd")), "a hard link whose target is not in the image"),
        (of(Layer::new().link(Symlink, "x", "x").file("x/y", "")), "more than 40 symbolic links"),
        (of(Layer::new().link(Symlink, ".", "/")), "the root is not a directory"),
        (of(Layer::new().file("a/.wh...", "")), "a whiteout without a name"),
        (of(Layer::new().entry(Regular, "x", b"", |header| header.set_size(1 << 50))), "too large"),
        (of(Layer::new().entry(GNULongName, "x", &vec![b'x'; 5 << 20], |_| ()).file("y", "")), "too large"),
        (good.replace("content", "contend").into(), "does not match the digest"),
        (
            good.replace(ARCHITECTURE, if ARCHITECTURE == "amd64" { "arm64" } else { "amd64" }).into(),
            &format!("--platform linux/{ARCHITECTURE}"),
        ),
        (good.replace("\"0/layer.tar", "\"/etc/passwd").into(), "the file \"/etc/passwd\" is missing"),
        (good[..good.len() - 2_000].into(), "truncated"),
        (vec![b'x'; 2_000], "not a tar archive"),
        (Layer::new().file("bin/sh", "").bytes(), "neither manifest.json nor index.json"),
    ];
    for (bytes, words) in cases {
        project.write("images.tar", bytes);
        let text = project.run(2, "");
        assert!(text.contains("images.tar") && text.contains(words), "{words}: {text}");
        assert_eq!(fs::read_dir(project.path("cache/images-2")).unwrap().count(), 0, "{words}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_image_comes_from_a_compressed_archive_or_once_from_an_engine() {
    let Some(project) = project("true", Vec::new()) else { return };
    fs::rename(project.path("images.tar"), project.path("saved")).unwrap();
    assert!(project.run(2, "").contains("there is no image app; run `docker compose pull a` to get it"));

    let mut compressed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
    compressed.write_all(&fs::read(project.path("saved")).unwrap()).unwrap();
    project.write("images/any.tar.gz", compressed.finish().unwrap());
    project.run(0, "");

    fs::remove_dir_all(project.path("images")).unwrap();
    project.write(
        "bin/podman",
        "#!/bin/sh\necho $1 >>asked\nif [ $1 = save ]; then /bin/cp saved \"$3\"; else echo 123; fi\n",
    );
    Command::new("chmod").arg("+x").arg(project.path("bin/podman")).status().unwrap();
    project.run(0, "");
    project.run(0, "");
    assert_eq!(fs::read_to_string(project.path("asked")).unwrap(), "image\nsave\nimage\n");
}

#[test]
fn a_stopped_or_forbidden_daemon_is_named_as_the_cause() {
    let Some(project) = project("true", Vec::new()) else { return };
    fs::remove_file(project.path("images.tar")).unwrap();
    let cases = [
        ("docker", "echo Cannot connect to the daemon >&2", "because the Docker daemon is not running"),
        ("docker", "echo connect: permission denied >&2", "`sudo usermod -aG docker $USER`"),
        ("docker", "echo Error: No such image: app >&2", "there is no image app"),
        ("docker", "[ $1 = version ] && exit; echo unknown >&2", "there is no image app"),
        ("podman", "echo cannot clone >&2", "because podman does not work"),
    ];
    for (engine, script, words) in cases {
        let path = format!("bin/{engine}");
        project.write(&path, format!("#!/bin/sh\n{script}; exit 1"));
        Command::new("chmod").arg("+x").arg(project.path(&path)).status().unwrap();
        let text = project.run(2, "");
        assert!(
            text.contains(words) && text.contains("compose pull") == words.contains("no image"),
            "{text}"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_pinned_digest_selects_the_image_and_the_run_names_its_source() {
    let Some(project) = project("true", Vec::new()) else { return };
    let blob = |bytes: Vec<u8>| {
        let digest = sha256(&bytes);
        project.write(&format!("images/blobs/sha256/{digest}"), bytes);
        json!({"digest": format!("sha256:{digest}")})
    };
    let layer = blob(base().bytes());
    let configuration =
        json!({"os": "linux", "architecture": ARCHITECTURE, "rootfs": {"diff_ids": [layer["digest"]]}});
    let mut manifest =
        blob(json!({"config": blob(configuration.to_string().into()), "layers": [layer]}).to_string().into());
    manifest["annotations"] = json!({"org.opencontainers.image.ref.name": "app:1"});
    let unknown = json!({"mediaType": "application/xml", "digest": "sha256:0"});
    project.write("images/index.json", json!({"manifests": [unknown, manifest]}).to_string());
    project.write("images/oci-layout", "{}");
    let pinned = format!("app:latest@{}", manifest["digest"].as_str().unwrap());
    let cases = [
        ("app", 0, "images from images.tar: app"),
        (&pinned, 0, "images from images: app:latest@"),
        ("app@sha256:1", 2, "no manifest with that digest"),
        ("app:1@sha256:1", 2, "no manifest with that digest"),
        ("app:latest@sha256:1", 0, "images.tar, whose pinned digests cannot be verified"),
    ];
    for (image, code, words) in cases {
        project.set_only_services(json!({"a": {"image": image, "command": ["sleep", "1000"]}}));
        let text = project.run(code, "");
        assert!(text.contains(words), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_named_pipe_of_an_image_works_before_and_after_a_power_loss() {
    let layer = Layer::new().entry(Fifo, "run/pipe", b"", |_| ());
    let script = "test -p /run/pipe || exit 1; exec 3<>/run/pipe; echo text >&3; read line <&3; echo $line; sleep 1000";
    let Some(project) = project(script, vec![layer]) else { return };
    project.run_with_boot_faults(0, "at 100ms: crash a losing unsynced for 100ms");
    assert_eq!(project.output("a"), ["text", "text"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_cache_reports_lack_of_space_and_drops_abandoned_directories() {
    let Some(project) = project("true", Vec::new()) else { return };
    let limited = ["sh", "-c", "trap '' XFSZ; ulimit -f 8; exec \"$@\"", "sh"];
    let mut command = wrapped(&limited, &project.command("run compose.json"));
    assert!(printed(2, command.env_remove("SQUALL_IMAGES")).contains("make room for the cache"));

    let unfinished = "cache/images-2/.unfinished-x/1";
    project.write(unfinished, "");
    project.write("cache/images-2/.unfinished-x/.squall-temporary", "");
    let other_process = fs::File::open(project.path("cache/images-2/.unfinished-x")).unwrap();
    other_process.lock_shared().unwrap();
    project.run(0, "");
    assert!(project.path(unfinished).exists());
    other_process.unlock().unwrap();
    project.run(0, "");
    assert!(!project.path(unfinished).exists());
}

/// The engine writes a part of the archive, and then hangs.
#[test]
fn a_signal_during_unpacking_leaves_nothing_in_the_cache() {
    let Some(project) = project("true", Vec::new()) else { return };
    fs::remove_file(project.path("images.tar")).unwrap();
    project.write(
        "bin/docker",
        "#!/bin/sh\n[ $1 = save ] || exec /bin/echo id\necho part >$3; : >saving; exec /bin/sleep 60",
    );
    Command::new("chmod").arg("+x").arg(project.path("bin/docker")).status().unwrap();
    for command in ["soak compose.json", "run compose.json"] {
        let mut command = project.command(command);
        command.env("PATH", project.path("bin")).env_remove("SQUALL_IMAGES");
        let output = signalled(&mut command, "TERM", || fs::remove_file(project.path("saving")).is_ok());
        let left = fs::read_dir(project.path("cache/images-2")).unwrap().count();
        assert_eq!((output.status.code(), left), (Some(143), 0), "{output:?}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn images_are_found_under_the_names_of_containerd_and_podman_compose() {
    let Some(project) = project("true", Vec::new()) else { return };
    let blob = |bytes: Vec<u8>| {
        let digest = sha256(&bytes);
        project.write(&format!("images/blobs/sha256/{digest}"), bytes);
        (json!({"digest": format!("sha256:{digest}")}), format!("blobs/sha256/{digest}"))
    };
    let layer = blob(base().bytes());
    let configuration =
        json!({"os": "linux", "architecture": ARCHITECTURE, "rootfs": {"diff_ids": [layer.0["digest"]]}});
    let configuration = blob(configuration.to_string().into());
    let (mut manifest, _) = blob(json!({"config": configuration.0, "layers": [layer.0]}).to_string().into());
    manifest["annotations"] = json!({"io.containerd.image.name": "docker.io/library/demo-api:latest", "org.opencontainers.image.ref.name": "tag"});
    project.write("images/index.json", json!({"manifests": [manifest]}).to_string());
    let listed = json!([{"Config": configuration.1, "RepoTags": ["localhost/demo_worker:latest"], "Layers": [layer.1]}]);
    project.write("images/manifest.json", listed.to_string());
    project.write("images/oci-layout", "{}");
    let built = |context| json!({"build": {"context": context}, "command": ["sleep", "1000"]});
    for (context, is_surprise) in [("api", false), ("worker", true)] {
        project.set_only_services(json!({"api": built("api"), "worker": built(context)}));
        let text = project.run(0, "");
        assert!(text.contains("images from images: demo-api, demo_worker"), "{text}");
        assert_eq!(
            text.contains("api and worker name different images, but got the same one"),
            is_surprise,
            "{text}"
        );
    }
    project.set_only_services(json!({"a": {"image": "tag"}}));
    assert!(project.run(2, "").contains("there is no image tag"));
}

/// Returns the number of images in the cache, and the size of its files in MiB, counting hard links once.
fn cache_contents(project: &Project) -> (usize, u64) {
    let cache = project.path("cache/images-2");
    let entries = fs::read_dir(&cache).unwrap().map(|entry| entry.unwrap().path());
    let usage = printed(0, Command::new("du").args(["-sm", "--apparent-size"]).arg(&cache));
    (
        entries.filter(|path| path.join("root").exists()).count(),
        usage.split('\t').next().unwrap().parse().unwrap(),
    )
}

#[test]
#[ignore = "slow: .ci/run"]
fn images_share_layers_and_the_least_recently_used_are_evicted() {
    let Some(project) = project("cat version; stat -c %h version large", Vec::new()) else { return };
    let run = |version: &str, large: u8, limit_mib: u64| {
        let layers = [("large", vec![large; 8 << 20]), ("version", format!("{version}\n").into())];
        project.set_image(layers.map(|(name, bytes)| Layer::new().file(name, bytes)).into(), &json!({}));
        let mut command = project.command("run compose.json --nemesis none --duration 1s");
        printed(0, command.env_remove("SQUALL_IMAGES").env("SQUALL_IMAGE_CACHE_MIB", limit_mib.to_string()));
        assert_eq!(project.output("a"), [version, "1", "1"]);
        cache_contents(&project)
    };
    let (_, first_mib) = run("one", 0, 1_000);
    let (images, mib) = run("two", 0, 1_000);
    assert!(images == 2 && mib <= first_mib + 1, "{images} images in {mib} MiB, after {first_mib} MiB");
    assert_eq!(run("three", 1, 1_000).0, 3);
    assert_eq!(run("one", 0, 1_000).0, 3);
    // Only two of the large layers fit, and that of version three is the oldest.
    let (images, mib) = run("four", 2, first_mib + 12);
    assert!(images == 3 && mib <= first_mib + 12, "{images} images in {mib} MiB");
    let (images, mib) = run("two", 0, 0);
    assert!(images == 1 && mib <= first_mib + 1, "the image in use stays: {images} images in {mib} MiB");
}
