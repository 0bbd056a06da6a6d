//! A macro that declares the kind name of each message or event variant in a single place.

/// Joins lists of names into one array of length `N`.
pub(crate) const fn join<const N: usize>(lists: &[&[&'static str]]) -> [&'static str; N] {
    let mut joined = [""; N];
    let (mut list, mut at, mut length) = (0, 0, 0);
    while list < lists.len() {
        if at == lists[list].len() {
            (list, at) = (list + 1, 0);
        } else {
            joined[length] = lists[list][at];
            (at, length) = (at + 1, length + 1);
        }
    }
    assert!(length == N, "the lists have N names together");
    joined
}

/// Defines `KINDS` and `kind` for an enum of messages or events.
///
/// The long form supports generic enums and enums that nest other such enums. Its second list contains the `KINDS` of
/// the nested enums, and the match arms after the table return their kinds.
macro_rules! kinds {
    ($type:ident { $($variant:ident $name:literal,)* }) => {
        kinds! { [] $type, [] { $($variant $name,)* } }
    };
    (
        [$($generic:ident)?] $type:ty, [$($more:expr),*] { $($variant:ident $name:literal,)* }
        $($nested:pat => $kind:expr,)*
    ) => {
        impl$(<$generic>)? $type {
            /// The kind names of all messages or events that this enum can represent.
            pub const KINDS: &[&str] = &$crate::kinds::join::<{ [$($name),*].len() $(+ $more.len())* }>(
                &[&[$($name),*] $(, $more)*],
            );

            /// Returns the kind name used in filters, triggers and statistics.
            pub fn kind(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $name,)*
                    $($nested => $kind,)*
                }
            }
        }
    };
}
