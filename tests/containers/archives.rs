//! Image layers are applied as a container engine would apply them. A corrupt or malicious archive is rejected and
//! writes nothing outside the cache.

use std::fs;
use std::io::Write;
use std::process::Command;

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::json;
use tar::EntryType::{GNULongName, Link, Regular, Symlink};

use super::project::{Layer, Project, archive, base, service};

fn project(script: &str, layers: Vec<Layer>) -> Option<Project> {
    Project::new(json!({"a": service(script, json!({}))}), layers)
}

#[test]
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
fn a_layer_may_end_with_the_last_byte_of_its_file() {
    let Some(project) = project("cat a", Vec::new()) else { return };
    let layer = Layer::new().file("a", "text\n").bytes()[..512 + 5].to_vec();
    project.write("images.tar", archive(&[base().bytes(), layer], &json!({})));
    project.run(0, "");
    assert_eq!(project.output("a"), ["text"]);
}

#[test]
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
        (good.replace("amd64", "arm64").into(), "--platform linux/amd64"),
        (good.replace("\"0/layer.tar", "\"/etc/passwd").into(), "the file \"/etc/passwd\" is missing"),
        (good[..good.len() - 2_000].into(), "truncated"),
        (vec![b'x'; 2_000], "not a tar archive"),
        (Layer::new().file("bin/sh", "").bytes(), "neither manifest.json nor index.json"),
    ];
    for (bytes, words) in cases {
        project.write("images.tar", bytes);
        let text = project.run(2, "");
        assert!(text.contains("images.tar") && text.contains(words), "{words}: {text}");
        assert_eq!(fs::read_dir(project.path("cache/images-1")).unwrap().count(), 0, "{words}");
    }
}

#[test]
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
