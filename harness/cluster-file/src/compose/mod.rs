//! Translates the services in a Compose file into roles.
//!
//! Compose itself resolves variables, anchors, `extends`, profiles and `env_file`, and Squall reads only the resulting
//! JSON. See `project` for the schema and `keys` for unsupported keys.

pub(crate) mod export;
mod files;
mod keys;
mod mounts;
mod networks;
mod obstacles;
mod project;
mod sharing;
pub(crate) mod warnings;

use std::path::Path;
use std::sync::Arc;

use squall_images::{HealthCheck, Image, Images, Login};
use squall_tracer::Account;

use crate::client_protocol::CommandLine;
use crate::container::{Changes, Container, literals};
use crate::placeholders::literal;
use crate::role::{CompletionPolicy, Condition, Hook, RestartPolicy, Role};

use obstacles::Obstacles;
use project::{Awaited, Project, Service, ServiceHook};

/// Returns true if the file extension indicates a Compose file, in YAML or JSON.
pub fn is_compose_file(path: &Path) -> bool {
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

/// The services of a Compose file.
#[derive(Debug, Default)]
pub(crate) struct Services {
    pub(crate) roles: Vec<Role>,
    /// Notes about ignored settings, which every run carries.
    pub(crate) notes: Vec<String>,
    /// Warnings about likely mistakes, which a command prints before it begins.
    pub(crate) warnings: Vec<String>,
    /// The name and the text of each secret.
    pub(crate) secret_contents: Vec<(String, String)>,
}

/// Converts a Compose file into roles. `path` must be absolute. The `known` images are not loaded again.
pub(crate) fn services(path: &Path, known: &[Arc<Image>]) -> Result<Services, String> {
    let project = Project::read(path)?;
    let mut obstacles = Obstacles::default();
    let mut notes = obstacles.of_file(keys::check(&project)).unwrap_or_default();
    notes.extend(networks::host_note(&project));
    let (mut images, mut roles) = (Images::of_project(&project.directory).knowing(known), Vec::new());
    for (name, service) in &project.services {
        roles.extend(role(&project, name, service, &mut images, &mut obstacles));
    }
    notes.extend(obstacles.of_file(sharing::share(&project, &mut roles)).unwrap_or_default());
    obstacles.finish()?;
    let missing = mounts::missing_sources(&project);
    notes.extend(mounts::MissingSource::note(&missing));
    notes.extend(files::note(path));
    notes.extend(warnings::shared_images(&project, &roles));
    let warnings = missing.iter().map(mounts::MissingSource::warning).collect();
    Ok(Services { roles, notes, warnings, secret_contents: mounts::secret_contents(&project) })
}

/// Returns the container of a service, or `None` after recording its problems.
fn container(
    project: &Project,
    name: &str,
    service: &Service,
    images: &mut Images,
    obstacles: &mut Obstacles,
) -> Option<Container> {
    let verb = if service.build.is_some() { "build" } else { "pull" };
    let mounts = mounts::of(project, service).into_iter();
    let mounts: Vec<_> = mounts.map(|mount| obstacles.of_service(name, mount)).collect();
    let changes = Changes {
        user: service.user.clone(),
        groups: service.group_add.clone(),
        directory: service.working_dir.clone(),
        mounts: mounts.iter().flatten().cloned().collect(),
        memory: obstacles.of_service(name, mounts::memory_options(service)).unwrap_or_default(),
    };
    let mut get = |image: &str| images.get(image, &format!("docker compose {verb} {name}"));
    let image = match &service.image {
        Some(image) => get(image),
        // podman-compose and Compose 1 put an underscore into the names of the images that they build.
        None => get(&format!("{}-{name}", project.name))
            .or_else(|error| get(&format!("{}_{name}", project.name)).or(Err(error))),
    };
    let mut container = obstacles.of_service(name, image.and_then(|image| Container::new(image, changes)))?;
    // A variable without a value removes the image's value.
    container.environment.retain(|name, _| service.environment.get(name) != Some(&None));
    let mut dependencies =
        project.services.values().filter_map(|other| other.depends_on.get(name)).peekable();
    container.is_optional =
        dependencies.peek().is_some() && dependencies.all(|on| on.required == Some(false));
    mounts.iter().all(Option::is_some).then_some(container)
}

/// Returns the role of a service, or `None` after recording its problems.
fn role(
    project: &Project,
    name: &str,
    service: &Service,
    images: &mut Images,
    obstacles: &mut Obstacles,
) -> Option<Role> {
    let check = obstacles.of_service(name, health_check(service));
    let network_identity = obstacles.of_service(name, networks::network_identity(project, name, service));
    let container = container(project, name, service, images, obstacles)?;
    let command = container
        .command(service.entrypoint.as_deref().map(literals), service.command.as_deref().map(literals));
    let command = obstacles.of_service(name, command);
    let mut hooks = |key: &str, hooks: &[ServiceHook]| {
        obstacles.of_service(name, hooks.iter().map(|one| hook(key, one, service, &container)).collect())
    };
    let (post_start, pre_stop) =
        (hooks("post_start", &service.post_start), hooks("pre_stop", &service.pre_stop));
    let variables =
        service.environment.iter().filter_map(|(name, value)| Some((name.clone(), literal(value.as_ref()?))));
    let awaited = service.depends_on.iter().filter(|(other, _)| project.services.contains_key(*other));
    let awaits_end =
        |other: &Service| other.depends_on.get(name).is_some_and(|on| on.condition == Awaited::End);
    let is_job = project.services.values().any(awaits_end);
    // A service that publishes a port is a server, even if it exits before it listens.
    let ending = if service.ports.is_empty() {
        CompletionPolicy::UnlessItHasListened
    } else {
        CompletionPolicy::Never
    };
    let grace_period =
        service.stop_grace_period.as_deref().and_then(|text| humantime::parse_duration(text).ok());
    let (restart, ending) = match service.restart_policy() {
        "no" | "none" => (RestartPolicy::Never, ending),
        policy if policy.starts_with("on-failure") => {
            (RestartPolicy::OnFailure(service.restarts_max()), ending)
        }
        _ => (RestartPolicy::Always, CompletionPolicy::Never),
    };
    Some(Role {
        count: service.count(),
        environment: variables.collect(),
        check: container.check(&check?),
        shutdown: obstacles
            .of_service(name, container.shutdown(service.stop_signal.as_deref(), grace_period))?,
        container: Some(container),
        after: awaited.map(|(other, on)| (other.clone(), condition(on.condition))).collect(),
        // A one-off job finishes before the first fault.
        has_faults: !is_job,
        restart,
        ending: if is_job { CompletionPolicy::Always } else { ending },
        network_identity: network_identity?,
        published_ports: networks::published_ports(service),
        post_start: post_start?,
        pre_stop: pre_stop?,
        // A terminal has no end of input either.
        has_open_input: service.stdin_open || service.others.get("tty").is_some_and(|tty| *tty == true),
        ..Role::new(name.into(), command?)
    })
}

fn hook(key: &str, hook: &ServiceHook, service: &Service, container: &Container) -> Result<Hook, String> {
    let account = match &hook.user {
        Some(who) => {
            let Login { user, group, groups, .. } = container.image.log_in(who, &service.group_add)?;
            Account { user, group, groups }
        }
        None => container.account.clone(),
    };
    let variables = hook.environment.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    Ok(Hook {
        command: CommandLine::new(literals(&hook.command))
            .ok_or_else(|| format!("a `{key}` hook needs a `command`"))?,
        account,
        directory: hook.working_dir.as_ref().map_or_else(|| container.directory.clone(), Into::into),
        environment: variables.collect(),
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
