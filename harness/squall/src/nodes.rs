//! A system that consists of async closures, for tests that need no adapter type.

use std::error::Error;
use std::pin::Pin;
use std::rc::Rc;

use squall_engine::system::{NodeContext, NodeName, System};

type Served = Result<(), Box<dyn Error>>;
type Serve = Box<dyn Fn(NodeContext) -> Pin<Box<dyn Future<Output = Served>>>>;

/// A [`System`] without clients, whose nodes are async closures. Test it with [`workloads::none`](squall_workloads::none)
/// and a [scenario](crate::Trial::scenario), as in the [crate documentation](crate).
#[derive(Default)]
pub struct Nodes(Vec<(NodeName, Serve)>);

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
            self.0.iter().all(|(known, _)| known.as_str() != name),
            "two nodes are named {name:?}; rename one"
        );
        let serve = Rc::new(serve);
        let boxed: Serve = Box::new(move |context| {
            let serve = Rc::clone(&serve);
            Box::pin(async move { serve(context).await })
        });
        self.0.push((NodeName::new(name), boxed));
        self
    }
}

impl System for Nodes {
    type Client = ();

    fn nodes(&self) -> Vec<NodeName> {
        assert!(!self.0.is_empty(), "a system needs a node; add one with .node(…)");
        self.0.iter().map(|(name, _)| name.clone()).collect()
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Served {
        let (_, serve) = &self.0[context.index];
        serve(context).await
    }
}

impl std::fmt::Debug for Nodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}
