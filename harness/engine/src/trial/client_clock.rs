//! The clients' clock, which provides sleeps and timeouts in simulated time.
//!
//! Sleeps with the same deadline complete in the order they started, under both simulators. Tokio's timers would
//! require its runtime, and their order would depend on its timer wheel.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use squall_model::node::Micros;

/// A sleep's sort key: its deadline, then its start order.
type SleepKey = (Micros, u64);

#[derive(Debug, Default)]
struct ClockState {
    now: Micros,
    /// A lower bound on the deadlines of all pending sleeps.
    next_end: Micros,
    sleeping: BTreeMap<SleepKey, Waker>,
    last_sequence: u64,
}

/// The clock that all clients of a run share, with sleeps and timeouts in simulated time.
#[derive(Debug, Default)]
pub(crate) struct ClientClock(RefCell<ClockState>);

impl ClientClock {
    /// Sets the simulated time and wakes the expired sleeps.
    pub(crate) fn set_now(&self, now: Micros) {
        let mut state = self.0.borrow_mut();
        assert!(now >= state.now, "simulated time never goes backwards");
        state.now = now;
        if now < state.next_end {
            return;
        }
        while let Some(first) = state.sleeping.first_entry()
            && first.key().0 <= now
        {
            first.remove().wake();
        }
        state.next_end = state.sleeping.first_key_value().map_or(Micros(u64::MAX), |((due, _), _)| *due);
    }

    /// Returns a future that is ready when `span` has passed in simulated time.
    pub(crate) fn sleep(self: &Rc<Self>, span: Duration) -> Sleep {
        let span = u64::try_from(span.as_micros()).expect("simulated time fits");
        let end = Micros(self.0.borrow().now.0 + span);
        Sleep { clock: Rc::clone(self), end, key: None }
    }

    /// Returns the output of `work`, or `None` if it takes longer than `span`.
    pub(crate) async fn timeout<F: Future>(self: &Rc<Self>, span: Duration, work: F) -> Option<F::Output> {
        let mut sleep = self.sleep(span);
        let mut work = pin!(work);
        poll_fn(|context| {
            if let Poll::Ready(output) = work.as_mut().poll(context) {
                return Poll::Ready(Some(output));
            }
            Pin::new(&mut sleep).poll(context).map(|()| None)
        })
        .await
    }
}

/// A future that completes at a given simulated time.
#[derive(Debug)]
pub(crate) struct Sleep {
    clock: Rc<ClientClock>,
    end: Micros,
    key: Option<SleepKey>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let clock = Rc::clone(&self.clock);
        let mut state = clock.0.borrow_mut();
        if state.now >= self.end {
            return Poll::Ready(());
        }
        let key = self.key.unwrap_or_else(|| {
            state.last_sequence += 1;
            (self.end, state.last_sequence)
        });
        self.key = Some(key);
        state.next_end = self.end.min(state.next_end);
        state.sleeping.insert(key, context.waker().clone());
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.clock.0.borrow_mut().sleeping.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn poll<F: Future + Unpin>(future: &mut F) -> Poll<F::Output> {
        Pin::new(future).poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn a_sleep_ends_at_its_time_and_not_before() {
        let clock = Rc::new(ClientClock::default());
        let mut sleep = clock.sleep(Duration::from_millis(3));
        for ms in 0..3 {
            clock.set_now(Micros::from_millis(ms));
            assert!(poll(&mut sleep).is_pending(), "{ms} ms");
        }
        clock.set_now(Micros::from_millis(3));
        assert!(poll(&mut sleep).is_ready() && poll(&mut clock.sleep(Duration::ZERO)).is_ready());
    }

    #[test]
    fn work_that_ends_at_the_timeout_is_in_time() {
        let clock = Rc::new(ClientClock::default());
        let mut late = Box::pin(clock.timeout(Duration::from_millis(2), std::future::pending::<()>()));
        let span = Duration::from_millis(2);
        let mut even = Box::pin(clock.timeout(span, clock.sleep(span)));
        assert!(poll(&mut late).is_pending() && poll(&mut even).is_pending());
        clock.set_now(Micros::from_millis(2));
        assert_eq!((poll(&mut late), poll(&mut even)), (Poll::Ready(None), Poll::Ready(Some(()))));
        drop(clock.timeout(span, std::future::pending::<()>()));
        assert!(clock.0.borrow().sleeping.is_empty(), "no sleep is left");
    }
}
