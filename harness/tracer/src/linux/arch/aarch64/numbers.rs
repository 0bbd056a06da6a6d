//! Syscall numbers: those of the `libc` crate, and the ones that it lacks.

#![expect(non_upper_case_globals, reason = "the names are those of the C library")]

pub(crate) use libc::*;

/// The architecture's `AUDIT_ARCH` value, which seccomp reports with each syscall.
pub(crate) const AUDIT_ARCH: u32 = 0xc000_00b7;
/// The syscall behind the C library's `access`.
pub(crate) const ACCESS: c_long = SYS_faccessat;
/// The numbers that are in use.
#[cfg(test)]
pub(crate) const RANGES: &[std::ops::RangeInclusive<u32>] = &[0..=243, 260..=294, 424..=469];

pub(crate) const SYS_renameat: c_long = 38;
pub(crate) const SYS_sync_file_range: c_long = 84;
pub(crate) const SYS_getrlimit: c_long = 163;
pub(crate) const SYS_setrlimit: c_long = 164;
pub(crate) const SYS_io_pgetevents: c_long = 292;

/// Gives distinct negative numbers to the syscalls that only x86-64 has, so that shared code can match on them.
macro_rules! absent {
    ($($name:ident)*) => {
        #[expect(non_camel_case_types, reason = "the names are those of the C library")]
        enum Absent {
            $($name,)*
        }
        $(pub(crate) const $name: c_long = c_int::MIN as c_long + Absent::$name as c_long;)*
    };
}

absent! {
    SYS_open SYS_stat SYS_lstat SYS_poll SYS_access SYS_pipe SYS_select SYS_dup2 SYS_pause SYS_alarm SYS_fork
    SYS_vfork SYS_getdents SYS_rename SYS_mkdir SYS_rmdir SYS_creat SYS_link SYS_unlink SYS_symlink SYS_readlink
    SYS_chmod SYS_chown SYS_lchown SYS_getpgrp SYS_utime SYS_mknod SYS_uselib SYS_ustat SYS_sysfs SYS_modify_ldt
    SYS__sysctl SYS_arch_prctl SYS_iopl SYS_ioperm SYS_create_module SYS_get_kernel_syms SYS_query_module
    SYS_getpmsg SYS_putpmsg SYS_afs_syscall SYS_tuxcall SYS_security SYS_time SYS_set_thread_area
    SYS_get_thread_area SYS_epoll_create SYS_epoll_ctl_old SYS_epoll_wait_old SYS_epoll_wait SYS_utimes SYS_vserver
    SYS_inotify_init SYS_futimesat SYS_signalfd SYS_eventfd SYS_uretprobe SYS_uprobe
}
