//! Pointers to the original implementations of the interposed libc functions.

use std::ffi::{CStr, c_int, c_uint, c_void};
use std::marker::PhantomData;
use std::ptr;
use std::sync::atomic::{AtomicPtr, Ordering};

use libc::{clockid_t, size_t, ssize_t, timespec};

/// An original libc function with signature `F`.
pub(super) struct Original<F> {
    name: &'static CStr,
    address: AtomicPtr<c_void>,
    function: PhantomData<F>,
}

type ClockGettime = unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int;
type ClockNanosleep = unsafe extern "C" fn(clockid_t, c_int, *const timespec, *mut timespec) -> c_int;
type Getentropy = unsafe extern "C" fn(*mut c_void, size_t) -> c_int;
type Getrandom = unsafe extern "C" fn(*mut c_void, size_t, c_uint) -> ssize_t;
type Nanosleep = unsafe extern "C" fn(*const timespec, *mut timespec) -> c_int;

// SAFETY: each type matches the signature of the named libc function.
pub(super) static CLOCK_GETTIME: Original<ClockGettime> = unsafe { Original::new(c"clock_gettime") };
// SAFETY: as above.
pub(super) static CLOCK_NANOSLEEP: Original<ClockNanosleep> = unsafe { Original::new(c"clock_nanosleep") };
// SAFETY: as above.
pub(super) static GETENTROPY: Original<Getentropy> = unsafe { Original::new(c"getentropy") };
// SAFETY: as above.
pub(super) static GETRANDOM: Original<Getrandom> = unsafe { Original::new(c"getrandom") };
// SAFETY: as above.
pub(super) static NANOSLEEP: Original<Nanosleep> = unsafe { Original::new(c"nanosleep") };

impl<F: Copy> Original<F> {
    /// # Safety
    ///
    /// `F` must be a function pointer type that matches the C function `name`.
    const unsafe fn new(name: &'static CStr) -> Self {
        assert!(size_of::<Option<F>>() == size_of::<*mut c_void>(), "a pointer to a function");
        Self { name, address: AtomicPtr::new(ptr::null_mut()), function: PhantomData }
    }

    /// Returns the function, or `None` before [`LOOK_UP`] has run or in a static executable. Callers then fall back to
    /// the slower raw system call.
    pub(super) fn get(&self) -> Option<F> {
        let address = self.address.load(Ordering::Relaxed);
        // SAFETY: `F` is a function pointer, so null is `None`. Any other address points to `name`, which has signature
        // `F`.
        unsafe { std::mem::transmute_copy::<*mut c_void, Option<F>>(&address) }
    }

    fn look_up(&self) {
        // SAFETY: `name` is NUL-terminated.
        let address = unsafe { libc::dlsym(libc::RTLD_NEXT, self.name.as_ptr()) };
        self.address.store(address, Ordering::Relaxed);
    }
}

/// Resolves the original libc functions before `main`, because `dlsym` may lock and allocate, which is unsafe in a
/// signal handler.
// SAFETY: the C library calls each function in this section once, after it has initialised itself.
#[used]
#[unsafe(link_section = ".init_array")]
static LOOK_UP: extern "C" fn() = look_up;

extern "C" fn look_up() {
    if cfg!(target_feature = "crt-static") {
        return;
    }
    CLOCK_GETTIME.look_up();
    CLOCK_NANOSLEEP.look_up();
    GETENTROPY.look_up();
    GETRANDOM.look_up();
    NANOSLEEP.look_up();
}
