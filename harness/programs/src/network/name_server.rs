//! The name server of every machine. It knows no names, because those of the cluster are in `/etc/hosts`. It exists to
//! tell the user which outside hosts the programs have asked for.

use std::net::{Ipv4Addr, SocketAddr};

use crate::network::packets::Datagram;

/// The second address in each machine's `resolv.conf`.
const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::new(10, 0, 255, 253)), 53);
const HEADER_BYTES: usize = 12;
/// The type and class of a question for an IPv4 address.
const TYPE_A: [u8; 4] = [0, 1, 0, 1];
const LABEL_BYTES_MAX: u8 = 63;
const NAME_BYTES_MAX: usize = 255;

/// A DNS query (RFC 1035, section 4.1).
#[derive(Debug)]
pub(super) struct Query {
    /// The host whose IPv4 address is wanted. Resolvers also ask for the IPv6 addresses of known hosts.
    pub(super) host: Option<String>,
    /// A `SERVFAIL`, as on a machine without access to the internet.
    pub(super) response: Datagram,
}

pub(super) fn is_for_name_server(datagram: &Datagram) -> bool {
    datagram.to.ip() == ADDRESS.ip()
}

impl Query {
    /// Returns `None` if the datagram is not a query.
    pub(super) fn parse(datagram: &Datagram) -> Option<Self> {
        let (bytes, mut at, mut labels) = (&datagram.bytes, HEADER_BYTES, Vec::new());
        while let length @ 1.. = *bytes.get(at).filter(|length| **length <= LABEL_BYTES_MAX)? {
            let label = bytes.get(at + 1..at + 1 + usize::from(length))?;
            labels.push(label.to_ascii_lowercase().escape_ascii().to_string());
            at += 1 + label.len();
        }
        let mut response = bytes.get(..at + 1 + TYPE_A.len())?.to_vec();
        let host = response.ends_with(&TYPE_A).then(|| labels.join("."));
        // The flags say "response, recursion available, SERVFAIL", and only the question follows.
        response[2..HEADER_BYTES].copy_from_slice(&[0x80 | bytes[2] & 1, 0x82, 0, 1, 0, 0, 0, 0, 0, 0]);
        let response = Datagram { from: ADDRESS, to: datagram.from, bytes: response.into(), is_icmp: false };
        (datagram.to == ADDRESS && at < HEADER_BYTES + NAME_BYTES_MAX).then_some(Self { host, response })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_names_its_host_and_no_prefix_of_it_is_one() {
        let query = b"id\x01\0\0\x01\0\0\0\0\0\0\x03API\x02\n.\0\0\x01\0\x01";
        let parse = |bytes: &[u8]| {
            Query::parse(&Datagram { from: ADDRESS, to: ADDRESS, bytes: bytes.into(), is_icmp: false })
        };
        assert_eq!(parse(query).and_then(|query| query.host).as_deref(), Some("api.\\n."));
        assert!((0..query.len()).all(|length| parse(&query[..length]).is_none()));
    }
}
