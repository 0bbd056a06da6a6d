//! Search optimizations. Each can be disabled, to benchmark it and to test that it does not change verdicts.

/// The optimizations that a search uses. They affect its running time, never its decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Techniques {
    /// Omits indeterminate operations that no other operation can observe. See
    /// [`Pruning::unobserved`](crate::Pruning::unobserved).
    pub omission: bool,
    /// Prunes a search position if a visited one with the same state has satisfied at least the same operations and
    /// consumed no others.
    pub dominance: bool,
    /// Among interchangeable pending operations, tries only the one that returns first.
    pub symmetry: bool,
    /// Defers linearizing an overwrite until it returns or another operation needs its state.
    pub laziness: bool,
    /// Prunes a search position if a pending operation or the next read can never become legal. Prefers operations
    /// that enable the next one to return, and among them those that return first.
    pub look_ahead: bool,
    /// Splits the history at points where no completed operation is pending, since the rest then depends only on the
    /// state. The value is a threshold in bytes: if the visited set exceeds it at a cut, all positions except those at
    /// cuts are evicted.
    pub cuts: Option<usize>,
}

impl Techniques {
    /// All optimizations enabled.
    pub const ALL: Self = Self {
        omission: true,
        dominance: true,
        symmetry: true,
        laziness: true,
        look_ahead: true,
        cuts: Some(64 << 20),
    };
    /// All optimizations disabled. The search still never visits the same position twice.
    pub const NONE: Self = Self {
        omission: false,
        dominance: false,
        symmetry: false,
        laziness: false,
        look_ahead: false,
        cuts: None,
    };
}
