//! The simulated contents of `/sys/class/net`.

use std::net::Ipv4Addr;

use super::netlink::{INDEX, PACKET_BYTES_MAX};

/// The names and contents of an interface's sysfs files.
pub(crate) type Properties = Vec<(&'static str, String)>;

pub(crate) fn loopback() -> Properties {
    let fixed =
        [("ifindex", "1"), ("type", "772"), ("flags", "0x9"), ("operstate", "unknown"), ("mtu", "65536")];
    properties([0; 6], &fixed)
}

/// Returns the sysfs files for the network interface with this IP address.
pub(crate) fn nic(address: Ipv4Addr) -> Properties {
    let (index, packet_bytes) = (INDEX.to_string(), PACKET_BYTES_MAX.to_string());
    let own = [
        ("ifindex", index.as_str()),
        ("type", "1"),
        ("flags", "0x1083"),
        ("operstate", "up"),
        ("mtu", &packet_bytes),
        ("speed", "10000"),
    ];
    properties(hardware_address(address), &own)
}

/// Derives an interface's MAC address from its IP address.
pub(super) fn hardware_address(address: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = address.octets();
    [2, 0, a, b, c, d]
}

fn properties(hardware: [u8; 6], own: &[(&'static str, &str)]) -> Properties {
    let address = hardware.map(|byte| format!("{byte:02x}")).join(":");
    let common = [("address", address.as_str()), ("addr_len", "6"), ("carrier", "1")];
    own.iter().chain(&common).map(|(name, value)| (*name, (*value).to_owned())).collect()
}
