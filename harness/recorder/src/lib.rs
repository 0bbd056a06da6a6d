//! Records what the clients of any Rust test observe, checks that it is linearizable, and explains why not.
//!
//! It works in turmoil, madsim, tokio and threaded tests, and replaces no function of the C library. Start at [`Recorder`].
//!
//! ```
//! let history = squall_recorder::Recorder::new();
//! let (alice, bob) = (history.client("alice"), history.client("bob"));
//! alice.write("x", 1).complete(());
//! bob.read("x").complete(1);
//! history.assert_valid();
//! ```
//!
//! Events are ordered by one lock, never by a clock, because simulated hosts each have their own.

mod events;
mod failure;
mod judging;
mod key_value;
mod objects;
mod pending;
mod recorder;
mod text;
mod transactions;
mod values;

pub use pending::{Annotation, PendingOperation, PendingRead};
pub use recorder::Recorder;
pub use squall_checker as checker;
pub use squall_checker::transactions::IsolationLevel;
pub use transactions::{PendingTransaction, Transactions};
