//! Tests sandbox isolation and the disk state after a power loss.

mod common;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use squall_tracer::{
    Command, DATA_DIRECTORY, DiskConditions, EPOCH_S, End, Fullness, HostFiles, Program, Sandbox, Tearing,
    WaitReason,
};

use common::can_run;

const MS: u64 = 1_000_000;
/// The number of simulated power losses, within which every possible file state must occur.
const LOSSES: u64 = 40;

fn shell(script: &str) -> Command {
    Command::new("/bin/sh").arg("-ec").arg(script).env("PATH", "/usr/bin:/bin").directory(DATA_DIRECTORY)
}

/// Runs a command until it exits successfully, and returns its output and the final simulated time.
fn run(machine: &Sandbox, command: &Command) -> (String, u64) {
    let mut program = Program::launch_on(machine, command, 1, 0).expect("a program that can run");
    program.track_disk(5 * MS..=5 * MS);
    let mut now_ns = 0;
    program.run(now_ns);
    while let Some(next_ns) = program.next_deadline_ns() {
        now_ns = next_ns;
        program.run(now_ns);
    }
    assert_eq!(
        program.end().cloned(),
        Some(End::Exited(0)),
        "{}",
        String::from_utf8_lossy(&program.take_errors())
    );
    (String::from_utf8(program.take_output()).expect("valid UTF-8"), now_ns)
}

fn machine_for(command: &Command) -> Sandbox {
    Sandbox::new("n7", &HostFiles::new(std::slice::from_ref(command))).expect("a machine")
}

#[test]
fn nothing_of_the_host_shows() {
    if !can_run() {
        return;
    }
    let command = shell(
        "uname -n; id -un; pwd; nproc; ls -A /tmp; cat /proc/$$/comm; sleep 60; touch /tmp/made-here; stat -c %Y /tmp/made-here
         echo; cat /proc/self/stat /proc/meminfo /proc/stat /proc/loadavg /proc/sys/kernel/random/uuid; df .; times",
    );
    let [first, second] = [(); 2].map(|()| run(&machine_for(&command), &command).0);
    assert!(
        first.starts_with(&format!("n7\nsquall\n{DATA_DIRECTORY}\n1\nsh\n{}\n\n", EPOCH_S + 60)),
        "{first}"
    );
    assert_eq!(first, second);
}

#[test]
fn named_files_of_the_host_can_be_read_and_are_never_changed() {
    if !can_run() {
        return;
    }
    let [scripts, library, unnamed] = [(); 3].map(|()| tempfile::tempdir_in("/tmp").expect("a directory"));
    fs::write(library.path().join("text"), "from the host\n").expect("a file");
    let script = format!("cd {}; cat text; echo changed >text", library.path().display());
    fs::write(scripts.path().join("script"), script).expect("a file");
    let command =
        Command::new("/bin/sh").arg("script").env("PATH", "/usr/bin:/bin").directory(scripts.path());
    let machine = machine_for(&command);
    assert!(run(&machine, &command).0.starts_with("from the host\n"));
    assert!(run(&machine, &command).0.starts_with("changed\n"), "a machine keeps its changes");
    assert!(!machine.path(unnamed.path()).exists());
    assert_eq!(fs::read_to_string(library.path().join("text")).expect("a file"), "from the host\n");
}

/// Runs a script and returns the contents that each file can have after a power loss. `-` means that the file is
/// missing.
fn after_losses(script: &str, names: &[&'static str]) -> BTreeMap<&'static str, Vec<String>> {
    let (command, files) = (shell(script), HostFiles::new(&[]));
    let mut contents: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
    for seed in 0..LOSSES {
        let machine = Sandbox::new("n1", &files).expect("a machine");
        run(&machine, &command);
        machine.lose_power(seed, Tearing::Sectors).expect("files in memory");
        for name in names {
            let content = fs::read_to_string(machine.path(&Path::new(DATA_DIRECTORY).join(name)));
            contents
                .entry(*name)
                .or_default()
                .insert(content.unwrap_or_else(|_| "-".into()).replace('\0', ""));
        }
    }
    contents.into_iter().map(|(name, contents)| (name, contents.into_iter().collect())).collect()
}

#[test]
fn a_power_loss_leaves_what_ext4_may_leave() {
    if !can_run() {
        return;
    }
    let script =
        "mkdir d; for name in appended overwritten replaced renamed truncated; do printf a >$name; done; sync
        printf b >>appended; printf b 1<>overwritten; printf b >new; mv new replaced; printf b >truncated
        printf b | dd of=d/through oflag=dsync bs=1 seek=5000; printf b >new; sync new
        printf b >created; mv new renamed";
    let expected: [(_, &[&str]); 8] = [
        ("appended", &["a", "ab"]),
        ("overwritten", &["a", "b"]),
        ("replaced", &["b"]),
        ("truncated", &["b"]),
        ("d/through", &["b"]),
        ("renamed", &["a", "b"]),
        ("new", &["-", "b"]),
        ("created", &["", "-"]),
    ];
    let mut found = after_losses(script, &expected.map(|(name, _)| name));
    // A new file's directory entry and contents rarely both survive.
    found.get_mut("created").expect("a name").retain(|content| content != "b");
    for (name, contents) in expected {
        assert_eq!(found[name], contents, "{name}");
    }
}

#[test]
fn a_sync_takes_time_and_large_files_lose_data_too() {
    if !can_run() {
        return;
    }
    let command = shell(
        "fallocate -l 1G large; sync large; printf b 1<>large; mkdir d; ln large d/link; ln -s large soft; sync d",
    );
    let machine = machine_for(&command);
    assert_eq!(
        run(&machine, &command).1 / (5 * MS),
        2,
        "fallocate syncs, and leaves `sync large` nothing to write"
    );
    machine.lose_power(1, Tearing::None).expect("files in memory");
    let look = shell("stat -c '%s %h' d/link; head -c 1 soft | tr '\\0' 0");
    assert_eq!(run(&machine, &look).0, "1073741824 2\n0");
}

#[test]
fn a_power_loss_reports_the_lost_changes() {
    if !can_run() {
        return;
    }
    let command =
        shell("printf abc >log; echo same >kept; sync; printf 'k1\\0007' >>log; echo x >new; mkdir d");
    let losses = |seed| {
        let machine = machine_for(&command);
        run(&machine, &command);
        machine.lose_power(seed, Tearing::None).expect("files in memory");
        machine.take_losses().into_iter().map(|(words, text)| format!("{words}: {text}")).collect::<Vec<_>>()
    };
    let all = ["bytes 3 to 6 of log: k1 7", "the file new with its 2 bytes: x", "the directory d: "];
    let found: Vec<_> = (0..LOSSES).map(losses).collect();
    assert!(found.iter().any(|losses| *losses == all), "{found:?}");
    assert!(found.iter().flatten().all(|loss| !loss.contains("kept")), "{found:?}");
}

#[test]
fn a_power_loss_during_a_sync_may_leave_a_rewritten_file_incomplete() {
    if !can_run() {
        return;
    }
    let is_incomplete = |seed| {
        let machine = Sandbox::new("n1", &HostFiles::new(&[])).expect("a machine");
        run(&machine, &shell("printf old >file; sync"));
        let mut program =
            Program::launch_on(&machine, &shell("printf new >file; sync file"), 1, 0).expect("it starts");
        program.track_disk(100 * MS..=100 * MS);
        (0..10).for_each(|now_ms| program.run(now_ms * MS));
        assert_eq!(program.end(), None, "the sync has not ended");
        drop(program);
        machine.lose_power(seed, Tearing::None).expect("files in memory");
        fs::read(machine.path(&Path::new(DATA_DIRECTORY).join("file"))).expect("a file").len() < 3
    };
    assert!((0..LOSSES).any(is_incomplete));
}

#[test]
fn a_wait_is_reported_once_as_data_or_as_text() {
    if !can_run() {
        return;
    }
    let command = shell("echo x >'a log'; sync 'a log'; : >b; sync .; echo y >b; sync");
    let synced = || {
        let machine = machine_for(&command);
        let mut program = Program::launch_on(&machine, &command, 1, 0).expect("it starts");
        program.track_disk(2 * MS..=2 * MS);
        program.describe_spans();
        (0..100).for_each(|now_ms| program.run(now_ms * MS));
        machine
    };
    let machine = synced();
    let reasons: Vec<_> = machine.take_waits().into_iter().map(|wait| wait.reason).collect();
    let expected = [
        WaitReason::Sync { file: Some("a log".into()), is_data_directory: false },
        WaitReason::Sync { file: None, is_data_directory: true },
        WaitReason::Sync { file: None, is_data_directory: false },
    ];
    assert_eq!(reasons, expected);
    assert_eq!(machine.take_activity().spans, []);

    let spans = synced().take_activity().spans;
    assert_eq!(spans.len(), 3);
    for (span, name) in spans.iter().zip(["a log", "its directory", "its files"]) {
        assert!(span.words.contains(&format!(" syncs {name} for 2.0 ms")), "{}", span.words);
    }
}

#[test]
fn a_power_loss_reaches_every_directory_that_can_be_written() {
    if !can_run() {
        return;
    }
    let host = tempfile::tempdir_in("/tmp").expect("a directory");
    fs::create_dir(host.path().join("d")).expect("a directory");
    for name in ["d/synced", "d/unsynced", "removed", "moved"] {
        fs::write(host.path().join(name), "host").expect("a file");
    }
    let change = shell(
        "rm removed; mv moved d; for name in d/synced /tmp/synced /synced /run/gone /dev/shm/gone; do printf + >>$name; sync $name; done
        printf + >>d/unsynced; printf + >/tmp/unsynced",
    );
    let look =
        shell("grep -r . . /tmp/*synced /synced /run /dev/shm | sort | tr '\\n' ' '").directory(host.path());
    let after_loss = |seed| {
        let machine = machine_for(&look);
        run(&machine, &change.clone().directory(host.path()));
        machine.lose_power(seed, Tearing::None).expect("files in memory");
        run(&machine, &look).0
    };
    let found: BTreeSet<_> = (0..LOSSES / 4).map(after_loss).collect();
    let least = "./d/moved:host ./d/synced:host+ ./d/unsynced:host /synced:+ /tmp/synced:+ ";
    assert!(found.contains(least), "{found:?}");
    for files in found {
        assert_eq!(files.replace("unsynced:host+", "unsynced:host").replace("/tmp/unsynced:+ ", ""), least);
    }
}

#[test]
fn a_boot_has_new_numbers_and_a_new_uptime_but_the_old_identity_and_inodes() {
    if !can_run() {
        return;
    }
    let look = shell(
        "echo $$; cat /proc/uptime /proc/sys/kernel/random/boot_id /etc/machine-id /sys/class/net/lo/mtu; stat -c '%d %i' d/kept",
    );
    let machine = machine_for(&look);
    run(&machine, &shell("touch kept gone; mkdir d; mv kept d; rm gone; touch last; sync"));
    let [first, second] = [(); 2].map(|()| run(&machine, &look).0);
    machine.lose_power(1, Tearing::None).expect("files in memory");
    let third = run(&machine, &look).0;
    let equal =
        |one: &str, other: &str| one.lines().zip(other.lines()).map(|(a, b)| a == b).collect::<Vec<_>>();
    assert_eq!(equal(&first, &second), [false, true, true, true, true, true], "{first}{second}");
    assert_eq!(equal(&first, &third), [false, false, false, true, true, true], "{first}{third}");
    let other = Sandbox::new("n8", &HostFiles::new(&[])).expect("a machine");
    assert!(!first.contains(&run(&other, &shell("cat /etc/machine-id")).0));
}

#[test]
fn a_full_disk_takes_what_it_takes_natively() {
    if !can_run() {
        return;
    }
    let prepare = "printf abc >log; touch reserved; fallocate -n -l 8192 reserved; truncate -s 8192 holes";
    let write = "for name in log reserved; do head -c 9000 /dev/zero | dd of=$name bs=9000 iflag=fullblock oflag=append conv=notrunc \
        || stat -c %s $name; done; printf x 1<>holes || echo no hole is filled; printf x 1<>log && echo overwritten";
    let directory = tempfile::tempdir().expect("a directory");
    let native =
        format!("mount -t tmpfs -o size=64k none $0; cd $0; {prepare}; cat /dev/zero >fill || true; {write}");
    let native = std::process::Command::new("unshare")
        .args(["-rm", "sh", "-ec", &native])
        .arg(directory.path())
        .output();
    let native = native.expect("unshare is a part of every Linux");
    assert_eq!(native.stdout, b"4096\n8192\nno hole is filled\noverwritten\n", "{native:?}");

    let machine = machine_for(&shell(prepare));
    run(&machine, &shell(prepare));
    machine.set_disk_conditions(DiskConditions {
        fullness: Some(Fullness::NoBlock),
        ..DiskConditions::default()
    });
    assert_eq!(run(&machine, &shell(write)).0.as_bytes(), native.stdout);
    assert_eq!(run(&machine, &shell("mkdir d || echo refused")).0, "refused\n");
}

#[test]
fn a_range_is_zeroed_and_a_direct_write_must_be_aligned_as_on_ext4() {
    if !can_run() {
        return;
    }
    let command = shell(
        "printf abcd >file; fallocate -z -o 1 -l 2 file; tr '\\0' 0 <file; fallocate -z -l 6 file; stat -c ' %s' file
        dd if=/dev/zero of=file oflag=direct bs=100 count=1 || echo refused",
    );
    assert_eq!(run(&machine_for(&command), &command).0, "a00d 6\nrefused\n");
}
