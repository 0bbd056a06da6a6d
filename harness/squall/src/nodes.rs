//! A system that consists of async closures, for tests that need no adapter type.

use std::cell::RefCell;
use std::error::Error;
use std::pin::Pin;
use std::rc::Rc;

use squall_engine::system::{NodeContext, NodeName, System};

type Served = Result<(), Box<dyn Error>>;
type Serve = Box<dyn Fn(NodeContext) -> Pin<Box<dyn Future<Output = Served>>>>;

/// A [`System`] without clients, whose nodes are async closures. Test it with [`workloads::none`](squall_workloads::none)
/// and a [scenario](crate::Trial::scenario), as in the [crate documentation](crate).
#[derive(Default)]
pub struct Nodes {
    all: Vec<(NodeName, Serve)>,
    /// The named clients that have not returned.
    running_clients: Rc<RefCell<Vec<NodeName>>>,
}

impl Nodes {
    /// Creates a system that has no nodes yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a node whose hostname is `name`. `serve` is called on each of its boots, like [`System::serve`].
    ///
    /// # Panics
    ///
    /// Panics if another node has the same name.
    #[must_use]
    #[track_caller]
    pub fn node(mut self, name: &str, serve: impl AsyncFn(NodeContext) -> Served + 'static) -> Self {
        assert!(
            self.all.iter().all(|(known, _)| known.as_str() != name),
            "two nodes are named {name:?}; rename one"
        );
        let serve = Rc::new(serve);
        let boxed: Serve = Box::new(move |context| {
            let serve = Rc::clone(&serve);
            Box::pin(async move { serve(context).await })
        });
        self.all.push((NodeName::new(name), boxed));
        self
    }

    /// Adds a named client: a node that the run waits for. It fails the run by returning an error or by panicking.
    ///
    /// The nodes, the clients and the scenario then all start at once. A client that has returned does not run again
    /// after a restart.
    ///
    /// # Panics
    ///
    /// Panics if another node has the same name.
    #[must_use]
    #[track_caller]
    pub fn client(self, name: &str, work: impl AsyncFn(NodeContext) -> Served + 'static) -> Self {
        let running = Rc::clone(&self.running_clients);
        running.borrow_mut().push(NodeName::new(name));
        self.node(name, async move |context| {
            let name = context.node.clone();
            if running.borrow().contains(&name) {
                work(context).await?;
                running.borrow_mut().retain(|other| *other != name);
            }
            Ok(())
        })
    }
}

impl System for Nodes {
    type Client = ();

    fn nodes(&self) -> Vec<NodeName> {
        assert!(!self.all.is_empty(), "a system needs a node; add one with .node(…)");
        self.all.iter().map(|(name, _)| name.clone()).collect()
    }

    fn unfinished_named_clients(&self) -> Vec<NodeName> {
        self.running_clients.borrow().clone()
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Served {
        let (_, serve) = &self.all[context.index];
        serve(context).await
    }
}

impl std::fmt::Debug for Nodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.all.iter().map(|(name, _)| name)).finish()
    }
}
