//! Executes all clients of a run as one task, in a fixed order.
//!
//! Each round polls the woken clients in index order, and rounds repeat until no client is awake. A runtime's task
//! queue would poll them in wake-up order, which differs between the simulators.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

/// The future that runs one client for the whole run.
pub(crate) type ClientFuture = Pin<Box<dyn Future<Output = ()>>>;

/// Wakes the executor, once per step of the simulation.
#[derive(Debug, Default)]
pub(crate) struct StepWaker {
    /// True if the simulator polls the executor in every step, so that it needs no waker.
    is_polled: bool,
    waker: Mutex<Option<Waker>>,
    /// True if any client has been woken since the last polling round. False in most steps.
    has_awake_client: AtomicBool,
}

impl StepWaker {
    /// Returns the waker for an executor. `is_polled` is true if the simulator polls the executor in every step.
    pub(crate) fn new(is_polled: bool) -> Self {
        Self { is_polled, ..Self::default() }
    }

    pub(crate) fn wake(&self) {
        if self.is_polled {
            return;
        }
        let waker = self.waker.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// Marks one client as awake, so that the next round polls it.
#[derive(Debug)]
struct ClientWaker {
    is_awake: AtomicBool,
    step_waker: Arc<StepWaker>,
}

impl Wake for ClientWaker {
    fn wake(self: Arc<Self>) {
        if !self.is_awake.load(Ordering::Relaxed) {
            self.is_awake.store(true, Ordering::Relaxed);
            self.step_waker.has_awake_client.store(true, Ordering::Relaxed);
            self.step_waker.wake();
        }
    }
}

/// A client that the executor polls.
struct ExecutedClient {
    /// The client's future, or `None` once it has completed.
    future: Option<ClientFuture>,
    state: Arc<ClientWaker>,
    waker: Waker,
}

/// A future that drives all clients.
pub(crate) struct ClientExecutor {
    clients: Vec<ExecutedClient>,
    /// Called before each round, to deliver messages to clients and to send their requests.
    before_round: Box<dyn FnMut()>,
    step_waker: Arc<StepWaker>,
}

impl ClientExecutor {
    pub(crate) fn new(
        clients: Vec<ClientFuture>,
        before_round: Box<dyn FnMut()>,
        step_waker: Arc<StepWaker>,
    ) -> Self {
        let client = |future| {
            let state = Arc::new(ClientWaker {
                is_awake: AtomicBool::new(true),
                step_waker: Arc::clone(&step_waker),
            });
            ExecutedClient { future: Some(future), waker: Waker::from(Arc::clone(&state)), state }
        };
        step_waker.has_awake_client.store(true, Ordering::Relaxed);
        Self { clients: clients.into_iter().map(client).collect(), before_round, step_waker }
    }

    /// Polls every woken client in index order. Returns true if any client was polled.
    fn round(&mut self) -> bool {
        let mut has_polled = false;
        for client in &mut self.clients {
            // Only this thread wakes clients, so the flag cannot change between the two lines.
            if !client.state.is_awake.load(Ordering::Relaxed) {
                continue;
            }
            client.state.is_awake.store(false, Ordering::Relaxed);
            let Some(future) = &mut client.future else { continue };
            has_polled = true;
            if future.as_mut().poll(&mut Context::from_waker(&client.waker)).is_ready() {
                client.future = None;
            }
        }
        has_polled
    }
}

impl Future for ClientExecutor {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if !self.step_waker.is_polled {
            *self.step_waker.waker.lock().unwrap_or_else(PoisonError::into_inner) =
                Some(context.waker().clone());
        }
        let mut has_advanced = false;
        loop {
            (self.before_round)();
            if !self.step_waker.has_awake_client.load(Ordering::Relaxed) {
                break;
            }
            self.step_waker.has_awake_client.store(false, Ordering::Relaxed);
            if !self.round() {
                break;
            }
            has_advanced = true;
        }
        let is_over = has_advanced && self.clients.iter().all(|client| client.future.is_none());
        if is_over { Poll::Ready(()) } else { Poll::Pending }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use tokio::sync::Notify;

    use super::*;

    /// Each client writes its number whenever it is notified, and then notifies the next client.
    #[test]
    fn clients_continue_in_their_order_until_none_is_awake() {
        let signals: Vec<Rc<Notify>> = (0..3).map(|_| Rc::default()).collect();
        let written = Rc::new(RefCell::new(Vec::new()));
        let future = |number: usize| -> ClientFuture {
            let (own, next) = (Rc::clone(&signals[number]), Rc::clone(&signals[(number + 1) % 3]));
            let written = Rc::clone(&written);
            Box::pin(async move {
                for _ in 0..2 {
                    own.notified().await;
                    written.borrow_mut().push(number);
                    next.notify_one();
                }
            })
        };
        let rounds = Rc::new(RefCell::new(0));
        let counted = Rc::clone(&rounds);
        let before = Box::new(move || *counted.borrow_mut() += 1);
        let mut executor = ClientExecutor::new((0..3).map(future).collect(), before, Arc::default());
        let mut poll = || Pin::new(&mut executor).poll(&mut Context::from_waker(Waker::noop()));
        assert!(poll().is_pending() && written.borrow().is_empty());
        // The order of the notifications does not matter.
        signals[2].notify_one();
        signals[1].notify_one();
        assert!(poll().is_ready());
        // In the first round client 1 notifies client 2 a second time, and client 2 notifies client 0 twice.
        assert_eq!(*written.borrow(), [1, 2, 2, 0, 0, 1]);
        assert_eq!(
            *rounds.borrow(),
            5,
            "one call before each round, including the last round of each poll, in which no client is awake"
        );
    }
}
