//! Translates the services in a Compose file into roles.
//!
//! Compose itself resolves variables, anchors, `extends`, profiles and `env_file`, and Squall reads only the resulting
//! JSON. See [`project`] for the schema and [`keys`] for unsupported keys.

mod keys;
mod mounts;
mod networks;
mod project;

use std::path::Path;

use squall_images::{HealthCheck, Images};

use crate::cluster::container::{Changes, Container, literals};
use crate::cluster::placeholders::literal;
use crate::cluster::role::{CompletionPolicy, Condition, Role};

use project::{Awaited, Project, Service};

/// Returns true if the file extension indicates a Compose file, in YAML or JSON.
pub(crate) fn is_compose_file(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ["yaml", "yml", "json"].iter().any(|known| ending == *known))
}

/// Returns the services of a Compose file, each with the first port that it publishes.
///
/// # Errors
///
/// Returns an error if Compose is not installed or rejects the file.
pub fn compose_services(path: &Path) -> Result<Vec<(String, Option<u16>)>, String> {
    let services = Project::read(path)?.services.into_iter();
    Ok(services.map(|(name, service)| (name, service.ports.first().map(|port| port.target))).collect())
}

/// Converts a Compose file into roles, and returns notes about ignored settings. `path` must be absolute.
pub(super) fn roles(path: &Path) -> Result<(Vec<Role>, Vec<String>), String> {
    let project = Project::read(path)?;
    let mut notes = keys::check(&project)?;
    notes.extend(mounts::check_sharing(&project)?);
    let (mut images, mut roles) = (Images::of_project(&project.directory), Vec::new());
    for (name, service) in &project.services {
        roles.push(
            role(&project, name, service, &mut images).map_err(|words| format!("service {name}: {words}"))?,
        );
    }
    Ok((roles, notes))
}

fn role(project: &Project, name: &str, service: &Service, images: &mut Images) -> Result<Role, String> {
    let image = service.image.clone().unwrap_or_else(|| format!("{}-{name}", project.name));
    let verb = if service.build.is_some() { "build" } else { "pull" };
    let changes = Changes {
        user: service.user.clone(),
        groups: service.group_add.clone(),
        directory: service.working_dir.clone(),
        mounts: mounts::of(project, service)?,
    };
    let container = Container::new(images.get(&image, &format!("docker compose {verb} {name}"))?, changes)?;
    let command = container
        .command(service.entrypoint.as_deref().map(literals), service.command.as_deref().map(literals))?;
    let variables =
        service.environment.iter().filter_map(|(name, value)| Some((name.clone(), literal(value.as_ref()?))));
    let awaited = service.depends_on.iter().filter(|(other, _)| project.services.contains_key(*other));
    let awaits_end =
        |other: &Service| other.depends_on.get(name).is_some_and(|on| on.condition == Awaited::End);
    let is_job = project.services.values().any(awaits_end);
    let (restarts, ending) = match service.restart_policy() {
        "no" | "none" => (false, CompletionPolicy::UnlessItHasListened),
        policy if policy.starts_with("on-failure") => (true, CompletionPolicy::UnlessItHasListened),
        _ => (true, CompletionPolicy::Never),
    };
    Ok(Role {
        count: service.count(),
        environment: variables.collect(),
        check: container.check(&health_check(service)?),
        container: Some(container),
        after: awaited.map(|(other, on)| (other.clone(), condition(on.condition))).collect(),
        // A one-off job finishes before the first fault.
        has_faults: !is_job,
        restarts,
        ending: if is_job { CompletionPolicy::Always } else { ending },
        network_identity: networks::network_identity(project, name, service)?,
        ..Role::new(name.into(), command)
    })
}

fn condition(awaited: Awaited) -> Condition {
    match awaited {
        Awaited::Start => Condition::Started,
        Awaited::Health => Condition::Ready,
        Awaited::End => Condition::Ended,
    }
}

fn health_check(service: &Service) -> Result<HealthCheck, String> {
    let check = &service.healthcheck;
    let nanoseconds = |text: &Option<String>| {
        let text = text.as_deref().unwrap_or("0s");
        let time = humantime::parse_duration(text).ok().and_then(|time| u64::try_from(time.as_nanos()).ok());
        time.ok_or_else(|| format!("healthcheck: {text:?} is not a duration; write one such as 5s"))
    };
    Ok(HealthCheck {
        test: if check.disable { vec!["NONE".into()] } else { check.test.clone() },
        interval: nanoseconds(&check.interval)?,
        timeout: nanoseconds(&check.timeout)?,
        start_period: nanoseconds(&check.start_period)?,
        start_interval: nanoseconds(&check.start_interval)?,
        retries: check.retries,
    })
}
