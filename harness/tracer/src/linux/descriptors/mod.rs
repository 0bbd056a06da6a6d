//! Pipes, sockets and other file descriptors that a thread can block on.
//!
//! Most reads and writes do not block and can be passed to the kernel. To find out in advance, the tracer polls its own
//! [duplicate](crate::linux::tracing::copies) of the descriptor, and parks the thread until it is ready. This
//! [`readiness`] check is cheaper than [attempting the syscall](crate::linux::threads::blocking).
//!
//! The tracer provides four descriptors: the three standard [`streams`], and the time page's descriptor, which is
//! protected from [`closing`].

pub(crate) mod closing;
pub(crate) mod readiness;
pub(crate) mod streams;
