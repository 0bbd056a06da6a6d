//! A macro that assigns string names to enum variants, so that each name is declared only once.

/// Defines `ALL` and `name` for an enum without fields.
#[macro_export]
macro_rules! names {
    ($type:ty { $($variant:ident $name:literal,)* }) => {
        impl $type {
            /// All variants, in the order of their declaration.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// Returns the name of the variant in plans and on the command line.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }
        }
    };
}
