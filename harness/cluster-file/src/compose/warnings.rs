//! Finds signs that the images are not what the Compose file expects.

use crate::role::{Condition, Role};

use super::project::Project;

/// Returns a note for each service whose image has another name than an earlier one's, but is the same. Services that are
/// built in the same way are expected to share an image.
pub(super) fn shared_images(project: &Project, roles: &[Role]) -> Vec<String> {
    let root = |role: &Role| role.container.as_ref().map(|container| container.image.root());
    let is_surprise = |one: &Role, other: &Role| {
        let (first, second) = (&project.services[&one.name], &project.services[&other.name]);
        let has_same_name = match (&first.image, &second.image) {
            (Some(first), Some(second)) => squall_images::is_same_repository(first, second),
            _ => false,
        };
        let has_same_build = first.build.is_some() && first.build == second.build;
        root(one) == root(other) && !has_same_name && !has_same_build
    };
    let note = |(index, role): (usize, &Role)| {
        let earlier = roles[..index].iter().find(|earlier| is_surprise(earlier, role))?;
        Some(format!(
            "the services {} and {} name different images, but got the same one; `podman save` needs \
             --multi-image-archive to save several",
            earlier.name, role.name
        ))
    };
    roles.iter().enumerate().filter_map(note).collect()
}

/// Returns the services that another one waits for with `service_healthy`.
pub(crate) fn awaited_as_healthy(services: &[Role]) -> Vec<String> {
    let is_awaited =
        |name: &String| services.iter().any(|other| other.after.get(name) == Some(&Condition::Ready));
    services.iter().map(|service| service.name.clone()).filter(is_awaited).collect()
}

/// Returns the note for such a service if it has no health check.
pub(crate) fn missing_health_check(name: &str) -> String {
    format!(
        "a service waits for {name} to be healthy, but {name} has no health check; add a `healthcheck`, or build its image \
         with --format docker, without which Podman drops HEALTHCHECK"
    )
}
