//! The system under test: a replicated key-value store, written as pure, deterministic state machines.
//!
//! The crate is `no_std`, so the compiler guarantees that a node cannot use clocks, hash maps, threads, files or
//! sockets. Time and randomness are passed in as inputs. The store must be correct by default but easy to break on
//! purpose: each [`bugs::Bug`] enables one mistake at the line where a programmer would make it.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[macro_use]
mod kinds;

pub mod bugs;
mod bytes;
#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod configuration;
#[doc(hidden)]
pub mod event;
#[doc(hidden)]
pub mod invariants;
#[doc(hidden)]
pub mod key_value;
#[doc(hidden)]
pub mod message;
#[doc(hidden)]
pub mod paxos;
#[doc(hidden)]
pub mod primary_backup;
#[doc(hidden)]
pub mod replica;
mod replies;
#[doc(hidden)]
pub mod session;
#[doc(hidden)]
pub mod sharded;
#[doc(hidden)]
pub mod single;
#[doc(hidden)]
pub mod situation;
mod sorted_map;
#[doc(hidden)]
pub mod view;

#[doc(hidden)]
pub use squall_model::{digest, encoding, ids, role, server_view, vec_map};
pub use squall_model::{explored, node};

#[cfg(test)]
mod tests {
    use squall_model::protocols::{EVENT_KINDS, Mode, message_kinds};

    #[test]
    fn plans_know_every_event_and_message() {
        assert_eq!(EVENT_KINDS, crate::event::Event::KINDS);
        for mode in Mode::ALL {
            assert_eq!(message_kinds(mode), crate::message::Message::kinds(mode), "{mode:?}");
        }
    }
}
