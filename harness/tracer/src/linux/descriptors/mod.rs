//! Pipes, sockets and other descriptors for which a thread may wait.
//!
//! Most reads and writes do not block, and the kernel may simply execute them. To know that beforehand, the tracer asks whether
//! its [copy](crate::linux::tracing::copies) of the descriptor is ready. If it is not, the thread is parked until it is. That is
//! [`readiness`], and is cheaper than an [attempt](crate::linux::threads::blocking).
//!
//! Four descriptors belong to the tracer: the three standard [`streams`], and that of the time page, which survives [`closing`].

pub(crate) mod closing;
pub(crate) mod readiness;
pub(crate) mod streams;
