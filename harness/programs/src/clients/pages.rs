//! Requests the page `/` at each published port, which is the only traffic of the `health` workload.
//!
//! A page works if its status is below 500. Only a page that has worked once must work again after the faults.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;
use std::time::Duration;

use squall_clients::http_response::ResponseReader;
use squall_engine::sim::elapsed;

use crate::network::connection::Connection;
use crate::servers::machine::Machine;
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::ports::{PortKind, Target};

/// The pause between a response and the next request.
const INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of ports requested per machine. A service may publish a range of thousands.
const PAGES_MAX: usize = 8;
const REDIRECTS_MAX: u32 = 5;
/// A port that has never worked counts as having another protocol after this many rejected requests.
const REJECTIONS_MAX: u32 = 3;
/// The source ports of the requests. They are below the ephemeral port range that programs use.
const SOURCES: std::ops::Range<u16> = 10_000..30_000;

/// The reason why a request failed, phrased to follow "it".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PageError {
    #[error("refuses connections")]
    Refused,
    #[error("closes the connection without a response")]
    Closed,
    #[error("does not respond")]
    Silent,
    #[error("does not respond with HTTP")]
    NotHttp,
    #[error("responds with status {0}")]
    Status(u16),
}

/// A published port and its responses so far. It outlasts crashes of its machine.
#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) node: u32,
    pub(crate) url: String,
    from: SocketAddrV4,
    to: SocketAddrV4,
    /// The time of the latest successful response.
    pub(crate) worked_at: Option<Duration>,
    /// The latest error since then.
    pub(crate) error: PageError,
    /// The number of requests after which the server closed the connection or sent something other than HTTP.
    pub(crate) rejections: u32,
}

impl Page {
    /// Lists the pages of a cluster.
    pub(crate) fn all(cluster: &ClusterFile) -> Vec<Self> {
        let (addresses, mut pages) = (cluster.simulated_ports(), Vec::new());
        for node in 1..=cluster.machines() {
            let ports = cluster.role(node).published_ports.iter().filter(|port| port.may_be_http);
            let ports: BTreeSet<_> = ports.map(|port| port.number).collect();
            pages.extend(ports.into_iter().take(PAGES_MAX).map(|port| Self {
                node,
                url: format!("http://{}:{port}/", cluster.name(node)),
                from: SocketAddrV4::new(addresses.client_host(node), SOURCES.start),
                to: SocketAddrV4::new(addresses.host(node), port),
                worked_at: None,
                error: PageError::Silent,
                rejections: 0,
            }));
        }
        pages
    }

    /// Returns true if the port has turned out to have another protocol. It gets no further requests.
    pub(crate) fn has_other_protocol(&self) -> bool {
        self.worked_at.is_none() && self.rejections >= REJECTIONS_MAX
    }

    /// Returns the host name under which a developer opens the page. Applications often reject other names.
    fn host(&self) -> String {
        format!("localhost:{}", self.to.port())
    }

    fn request(&mut self, path: &str, machine: &mut Machine) -> Option<Connection> {
        let next = self.from.port() + 1;
        self.from.set_port(if SOURCES.contains(&next) { next } else { SOURCES.start });
        let mut connection =
            machine.connect_to(Target::Between(self.from, self.to, PortKind::Client)).ok()?;
        let headers = "User-Agent: squall\r\nAccept: */*\r\nConnection: close";
        connection
            .write(format!("GET {path} HTTP/1.1\r\nHost: {}\r\n{headers}\r\n\r\n", self.host()).as_bytes());
        Some(connection)
    }
}

/// Requests one page repeatedly, until the machine crashes.
#[derive(Debug, Default)]
pub(crate) struct PageVisitor {
    /// The latest connection. It stays open until the next request, so that the server can send the whole body.
    connection: Option<Connection>,
    /// The response, while its head is incomplete.
    head: Option<ResponseReader>,
    /// The time at which the request times out, or the next one starts.
    due: Duration,
    /// The path of the next request, if the server has redirected to one.
    redirect: Option<String>,
    redirects: u32,
}

impl PageVisitor {
    /// Reads the response, and sends the next request if it is due and `is_wanted`. Returns true if it sent one.
    pub(crate) fn advance(&mut self, page: &mut Page, is_wanted: bool, machine: &mut Machine) -> bool {
        if let Some(result) = self.receive(page) {
            self.finish(page, result);
        }
        if self.head.is_some() || elapsed() < self.due || !is_wanted {
            return false;
        }
        self.connection = page.request(self.redirect.take().as_deref().unwrap_or("/"), machine);
        (self.head, self.due) = (Some(ResponseReader::default()), elapsed() + TIMEOUT);
        if self.connection.is_none() {
            self.finish(page, Err(PageError::Refused));
        }
        self.connection.is_some()
    }

    /// Reads from the connection, and returns the outcome of the request once it is known.
    fn receive(&mut self, page: &Page) -> Option<Result<Response, PageError>> {
        let connection = self.connection.as_mut()?;
        let sent = connection.read().unwrap_or_default();
        if sent.has_ended {
            connection.end();
        }
        let head = self.head.as_mut()?;
        head.read(&sent.bytes);
        match parse(head, page) {
            None if sent.has_ended || sent.is_broken => Some(Err(PageError::Closed)),
            None if self.due <= elapsed() => Some(Err(PageError::Silent)),
            result => result,
        }
    }

    fn finish(&mut self, page: &mut Page, result: Result<Response, PageError>) {
        (self.head, self.due) = (None, elapsed() + INTERVAL);
        let redirects = std::mem::take(&mut self.redirects);
        match result {
            Ok(Response::Redirect(path)) if redirects < REDIRECTS_MAX => {
                (self.redirect, self.redirects) = (Some(path), redirects + 1);
            }
            Ok(_) => (page.worked_at, page.error) = (Some(elapsed()), PageError::Silent),
            Err(error) => {
                page.error = error;
                page.rejections += u32::from(matches!(error, PageError::Closed | PageError::NotHttp));
            }
        }
    }
}

/// A response with a status below 500.
enum Response {
    Final,
    /// A redirect to another path on the same server.
    Redirect(String),
}

/// Interprets the head of a response. Returns `None` if it is incomplete.
fn parse(response: &ResponseReader, page: &Page) -> Option<Result<Response, PageError>> {
    let local_path = || {
        let location = response.location()?;
        let path = location.strip_prefix(&format!("http://{}", page.host())).unwrap_or(location);
        (path.starts_with('/') && !path.starts_with("//")).then(|| path.to_owned())
    };
    Some(match response.status() {
        None => return response.error().map(|_| Err(PageError::NotHttp)),
        Some(code @ 500..) => Err(PageError::Status(code)),
        Some(300..400) => Ok(local_path().map_or(Response::Final, Response::Redirect)),
        Some(_) => Ok(Response::Final),
    })
}
