//! The keywords and parameters that make up a fault in plan syntax, as in `bridge over n1, clients reach all`.
//!
//! Each fault declares its syntax once, as a list of [`FaultField`]s. Printing, parsing and target resolution all use
//! that list, so every printed plan parses back to the same plan.

use std::fmt::{self, Display, Formatter};

use super::families::cluster::ClusterChange;
use super::families::process::DiskLoss;
use super::line::PlanLine;
use super::read::{self, ReadError};
use super::steps::Endpoints;
use super::surface::Endpoint;
use super::target::{ClientSide, Links, Target};
use super::trigger::NTH_MAX;
use super::trigger_spec::TriggerSpec;
use super::validate::{CLOCK_MS_MAX, COST_US_MAX, DRIFT_PPM_MAX, RECORDS_MAX};

/// A keyword or parameter that follows a fault's name in a plan.
#[derive(Debug)]
pub(super) enum FaultField<'a> {
    /// A keyword, such as `over`.
    Word(&'static str),
    /// A name that the user has chosen: `defragment`.
    Name(&'a mut String),
    /// All servers. Implied by the fault's name, so nothing is printed.
    EveryServer,
    /// A server: `n1`, `leader`, `follower 2`.
    Target(&'a mut Target),
    /// The two sides of a partition: `n1, n2 | n3`. An empty right side is written `rest`.
    Sides(&'a mut Vec<Target>, &'a mut Vec<Target>),
    /// A server, or `all servers` for `None`.
    TargetOrAll(&'a mut Option<Target>),
    /// Servers by index: `n1, n3`.
    Servers(&'a mut Vec<u32>),
    /// A client: `c0`.
    Client(&'a mut u32),
    /// Clients: `c0, c2`. An empty list is written `all clients`.
    Clients(&'a mut Vec<u32>),
    /// How a partition affects clients: `, clients reach all`, or omitted if they follow their server.
    ClientSide(&'a mut ClientSide),
    /// The data lost in a crash: `losing unsynced`, `tearing unsynced`, or omitted for none.
    DiskLoss(&'a mut DiskLoss),
    /// Links: `on replies`, `from leader to n2`.
    Links(&'a mut Links),
    /// Message kinds: `accept, promise`.
    MessageKinds(&'a mut Vec<String>),
    /// An optional message kind filter: `only accept, promise`, or omitted for all kinds.
    OnlyMessageKinds(&'a mut Vec<String>),
    /// Parts per million, written as a percentage: `12.5%`.
    Share(&'a mut u32),
    /// Milliseconds: `300ms`, `1.2s`.
    Time(&'a mut u64),
    /// A range of milliseconds: `5ms..20ms`.
    TimeRange(&'a mut u64, &'a mut u64),
    /// Microseconds: `by 250us`.
    ByCost(&'a mut u64),
    /// Signed milliseconds: `by +300ms`.
    ByOffset(&'a mut i64),
    /// Signed parts per million: `by -20ppm`.
    ByRate(&'a mut i32),
    /// Bytes per second: `64KB/s`.
    Bandwidth(&'a mut u64),
    /// A number and its unit: `3 records`.
    Count(&'a mut u32, &'static str),
    /// A position, counted from 1: `3`.
    Position(&'a mut u32),
    /// An optional event that ends the fault: `until leader-elected`.
    Until(&'a mut Option<Box<TriggerSpec>>),
    /// One or more configuration changes: `join g2, move s3 to g1`.
    Changes(&'a mut Vec<ClusterChange>),
    /// One configuration change: `join g2`.
    Change(&'a mut ClusterChange),
}

impl<'a> FaultField<'a> {
    /// Parses the field's value from the next tokens of `line`.
    pub(super) fn read(self, line: &mut PlanLine<'_>) -> Result<(), ReadError> {
        match self {
            Self::Word(word) => line.expect(word)?,
            Self::Name(name) => *name = line.typed("a name, as in compact")?.to_owned(),
            Self::EveryServer => {}
            Self::Target(target) => *target = line.target()?,
            Self::Sides(left, right) => {
                *left = line.targets()?;
                line.expect("|")?;
                *right = if line.takes("rest") { Vec::new() } else { line.targets()? };
            }
            Self::TargetOrAll(target) => {
                *target = if line.takes("all") {
                    line.expect("servers")?;
                    None
                } else {
                    Some(line.target()?)
                };
            }
            Self::Servers(servers) => *servers = line.servers()?,
            Self::Client(client) => *client = line.client()?,
            Self::Clients(clients) => *clients = line.clients()?,
            Self::ClientSide(side) => *side = line.client_side()?,
            Self::DiskLoss(loss) => *loss = line.disk_loss()?,
            Self::Links(links) => *links = line.links()?,
            Self::MessageKinds(kinds) => *kinds = line.message_kinds()?,
            Self::OnlyMessageKinds(kinds) => {
                *kinds = if line.takes("only") { line.message_kinds()? } else { Vec::new() };
            }
            Self::Share(ppm) => *ppm = line.share()?,
            Self::Time(time_ms) => *time_ms = line.time()?,
            Self::TimeRange(min_ms, max_ms) => (*min_ms, *max_ms) = line.time_range()?,
            Self::ByCost(cost_us) => {
                *cost_us = u64::try_from(line.by("us", COST_US_MAX)?).map_err(|_| {
                    line.error_at_last_token("the cost is negative: write by 250us".to_owned())
                })?;
            }
            Self::ByOffset(by_ms) => *by_ms = line.by_time(CLOCK_MS_MAX)?,
            Self::ByRate(ppm) => {
                *ppm = i32::try_from(line.by("ppm", u64::from(DRIFT_PPM_MAX))?).expect("just bounded");
            }
            Self::Bandwidth(bytes_per_second) => *bytes_per_second = line.bandwidth()?,
            Self::Count(count, unit) => {
                *count = line.number(&format!("how many {unit}"), RECORDS_MAX)?;
                line.expect(unit)?;
            }
            Self::Position(nth) => *nth = line.number("a position, as in 1", NTH_MAX)?,
            Self::Until(until) => {
                *until = if line.takes("until") { Some(read::trigger(line)?.into()) } else { None }
            }
            Self::Changes(changes) => {
                *changes = vec![line.change()?];
                while line.takes(",") {
                    changes.push(line.change()?);
                }
            }
            Self::Change(change) => *change = line.change()?,
        }
        Ok(())
    }

    /// Returns mutable references to the target servers in this field.
    pub(super) fn into_targets(self) -> Vec<&'a mut Target> {
        match self {
            Self::Target(target) => vec![target],
            Self::Sides(left, right) => left.iter_mut().chain(right).collect(),
            Self::TargetOrAll(target) => target.iter_mut().collect(),
            Self::Links(links) => links.targets_mut(),
            _ => Vec::new(),
        }
    }

    /// Returns the servers and clients that the field refers to. Roles must already be resolved.
    pub(super) fn endpoints(self, all: &Endpoints) -> Vec<Endpoint> {
        let client = |client: &u32| Endpoint::Client(*client as usize);
        match self {
            Self::EveryServer => all.servers().collect(),
            Self::Servers(servers) => {
                servers.iter().map(|server| Endpoint::Server(*server as usize)).collect()
            }
            Self::Client(one) => vec![client(one)],
            Self::Clients(clients) if clients.is_empty() => all.clients().collect(),
            Self::Clients(clients) => clients.iter().map(client).collect(),
            other => {
                other.into_targets().into_iter().map(|target| Endpoint::Server(target.server())).collect()
            }
        }
    }
}

impl Display for FaultField<'_> {
    /// Formats the field in plan syntax, including its leading space or comma.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Word(word) => write!(f, " {word}"),
            Self::Name(name) => write!(f, " {name}"),
            Self::EveryServer => Ok(()),
            Self::Target(target) => write!(f, " {target}"),
            Self::Sides(left, right) if right.is_empty() => {
                write!(f, " {} | rest", list(left, Target::to_string))
            }
            Self::Sides(left, right) => {
                write!(f, " {} | {}", list(left, Target::to_string), list(right, Target::to_string))
            }
            Self::TargetOrAll(None) => write!(f, " all servers"),
            Self::TargetOrAll(Some(target)) => write!(f, " {target}"),
            Self::Servers(servers) => {
                write!(f, " {}", list(servers, |server| Target::Server(*server).to_string()))
            }
            Self::Client(client) => write!(f, " c{client}"),
            Self::Clients(clients) if clients.is_empty() => write!(f, " all clients"),
            Self::Clients(clients) => write!(f, " {}", list(clients, |client| format!("c{client}"))),
            Self::ClientSide(ClientSide::Follow) => Ok(()),
            Self::ClientSide(ClientSide::ReachAll) => write!(f, ", clients reach all"),
            Self::DiskLoss(DiskLoss::Nothing) => Ok(()),
            Self::DiskLoss(DiskLoss::Unsynced) => write!(f, " losing unsynced"),
            Self::DiskLoss(DiskLoss::Torn) => write!(f, " tearing unsynced"),
            Self::Links(links) => write!(f, " {links}"),
            Self::MessageKinds(kinds) => write!(f, " {}", kinds.join(", ")),
            Self::OnlyMessageKinds(kinds) if kinds.is_empty() => Ok(()),
            Self::OnlyMessageKinds(kinds) => write!(f, " only {}", kinds.join(", ")),
            Self::Share(ppm) => write!(f, " {}%", decimal(u64::from(**ppm), 4)),
            Self::Time(time_ms) => write!(f, " {}", Time(**time_ms)),
            Self::TimeRange(min_ms, max_ms) => write!(f, " {}..{}", Time(**min_ms), Time(**max_ms)),
            Self::ByCost(cost_us) => write!(f, " by {cost_us}us"),
            Self::ByOffset(by_ms) => write!(f, " by {by_ms:+}ms"),
            Self::ByRate(ppm) => write!(f, " by {ppm:+}ppm"),
            Self::Bandwidth(bytes_per_second) => write!(f, " {}", Bandwidth(**bytes_per_second)),
            Self::Count(count, unit) => write!(f, " {count} {unit}"),
            Self::Position(nth) => write!(f, " {nth}"),
            Self::Until(until) => until.iter().try_for_each(|trigger| write!(f, " until {trigger}")),
            Self::Changes(changes) => write!(f, " {}", list(changes, ClusterChange::to_string)),
            Self::Change(change) => write!(f, " {change}"),
        }
    }
}

fn list<T>(items: &[T], name: impl Fn(&T) -> String) -> String {
    items.iter().map(name).collect::<Vec<_>>().join(", ")
}

/// A time in milliseconds, written `300ms` or `1.2s`.
pub(super) struct Time(pub(super) u64);

impl Display for Time {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.0 < 1_000 { write!(f, "{}ms", self.0) } else { write!(f, "{}s", decimal(self.0, 3)) }
    }
}

/// A rate in bytes per second, written `500B/s`, `64KB/s` or `1.5MB/s`.
#[derive(Clone, Copy, Debug)]
pub struct Bandwidth(pub u64);

impl Display for Bandwidth {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            ..1_000 => write!(f, "{}B/s", self.0),
            1_000..1_000_000 => write!(f, "{}KB/s", decimal(self.0, 3)),
            _ => write!(f, "{}MB/s", decimal(self.0, 6)),
        }
    }
}

/// Writes `value / 10^places` without trailing zeros: `1.25` for 1250 and 3 places.
fn decimal(value: u64, places: u32) -> String {
    let unit = 10_u64.pow(places);
    let text = format!("{}.{:0width$}", value / unit, value % unit, width = places as usize);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}
