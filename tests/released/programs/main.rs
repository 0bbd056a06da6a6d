//! The examples of all releases as one program, which is linked only once. It runs the example whose name it is called by.
//!
//! The examples are copies, in which only `main` has become public. They must never be changed.

#![allow(
    warnings,
    missing_docs,
    clippy::all,
    clippy::pedantic,
    clippy::restriction,
    reason = "released code stays as it is"
)]

#[rustfmt::skip]
mod of_9e9413f {
    pub mod check;
    pub mod documents;
    pub mod objects;
    pub mod own_system;
    pub mod simulate;
    pub mod transactions;
    pub mod unknown_rate;
}

#[rustfmt::skip]
mod of_3ce1c2e {
    pub mod check;
    pub mod conduct;
    pub mod documents;
    pub mod objects;
    pub mod simulate;
    pub mod thread_locals;
    pub mod transactions;
    pub mod two_copies;
    pub mod unknown_rate;
}

#[rustfmt::skip]
mod of_c160ee2 {
    pub mod former_names;
}

#[rustfmt::skip]
mod of_0aedd2c9 {
    pub mod own_surface;
}

fn main() {
    let name = std::env::args().next().expect("a program has a name");
    match name.as_str() {
        "9e9413f-check" => of_9e9413f::check::main(),
        "9e9413f-documents" => of_9e9413f::documents::main(),
        "9e9413f-objects" => of_9e9413f::objects::main().expect("it runs"),
        "9e9413f-own_system" => of_9e9413f::own_system::main(),
        "9e9413f-simulate" => of_9e9413f::simulate::main(),
        "9e9413f-transactions" => of_9e9413f::transactions::main(),
        "9e9413f-unknown_rate" => of_9e9413f::unknown_rate::main(),
        "3ce1c2e-check" => of_3ce1c2e::check::main(),
        "3ce1c2e-conduct" => of_3ce1c2e::conduct::main().expect("it runs"),
        "3ce1c2e-documents" => of_3ce1c2e::documents::main(),
        "3ce1c2e-objects" => of_3ce1c2e::objects::main().expect("it runs"),
        "3ce1c2e-simulate" => of_3ce1c2e::simulate::main(),
        "3ce1c2e-thread_locals" => of_3ce1c2e::thread_locals::main(),
        "3ce1c2e-transactions" => of_3ce1c2e::transactions::main(),
        "3ce1c2e-two_copies" => of_3ce1c2e::two_copies::main(),
        "3ce1c2e-unknown_rate" => of_3ce1c2e::unknown_rate::main(),
        "c160ee2-former_names" => of_c160ee2::former_names::main(),
        "0aedd2c9-own_surface" => of_0aedd2c9::own_surface::main(),
        other => panic!("there is no released program {other}"),
    }
}
