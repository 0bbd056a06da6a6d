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
pub mod client;
pub mod configuration;
pub mod event;
pub mod invariants;
pub mod key_value;
pub mod message;
pub mod paxos;
pub mod primary_backup;
pub mod replica;
mod replies;
pub mod session;
pub mod sharded;
pub mod single;
pub mod situation;
mod sorted_map;
pub mod view;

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
