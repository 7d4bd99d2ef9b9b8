package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/volume"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// A project that comes from Docker Compose may still have its containers on the node that the client talks to. The first
// deployment of a path or a service lists them like "docker ps", with the caller's own permissions.

// Docker Compose puts these labels on its containers.
const (
	labelComposeProject = "com.docker.compose.project"
	labelComposeService = "com.docker.compose.service"
	labelComposeOneOff  = "com.docker.compose.oneoff"
)

// anonymousName matches the names that the engine gives to anonymous volumes. Older engines do not label these volumes.
var anonymousName = lazyregexp.New(`^[0-9a-f]{64}$`)

// plainContainers returns the containers that are not tasks. It returns none if the caller may not list them or the
// engine is unavailable, because a deployment needs neither.
func (d *deployment) plainContainers(ctx context.Context) []container.Summary {
	// A refused request would appear in the audit log.
	if may, err := d.cluster.CanI(ctx, endpoint.CanIParams{Verb: "read", Kind: "engine"}); err != nil || !may.Allowed {
		return nil
	}
	found, _ := d.docker.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("is-task", "false"))})
	return found
}

// containerName returns a container's name. The list also has the names of links to the container, such as /web/db.
func containerName(c container.Summary) string {
	if i := slices.IndexFunc(c.Names, func(name string) bool { return strings.LastIndex(name, "/") == 0 }); i >= 0 {
		return c.Names[i][1:]
	}
	return c.ID
}

// checkLocalWriters refuses to copy a directory that plain containers write, and asks before it sends such project files.
func (d *deployment) checkLocalWriters(ctx context.Context, ask func(api.Question) (api.Answer, error)) error {
	paths, writers := d.findLocalWriters(ctx)
	if len(paths) == 0 {
		return nil
	}
	stop := fmt.Sprintf(`run "docker stop %s", and deploy again`, strings.Join(writers, " "))
	for _, local := range d.stack.Copies {
		if local.Layout == nil && slices.Contains(paths, local.Path) {
			return fmt.Errorf("%s cannot be copied while a running container can write to it: %s", local.Path, stop)
		}
	}
	subject := strings.Join(paths, ", ")
	text := fmt.Sprintf("a running container can write to %s, so the project files may be inconsistent, and will miss its later "+
		"writes: if it stores data there, %s", subject, stop)
	_, err := ask(api.Question{Kind: api.QuestionSecondWriter, Subject: subject, Text: text})
	return err
}

// volumeListTimeout limits the wait for the list of volumes, which engine 20.10 never sends while the mount of a volume hangs.
const volumeListTimeout = 5 * time.Second

// findLocalWriters returns the newly uploaded paths that plain containers can write, and the names of these containers.
func (d *deployment) findLocalWriters(ctx context.Context) (paths, writers []string) {
	uploads := slices.DeleteFunc(slices.Clone(d.mounted), func(m compose.MountedPath) bool { return m.InitialData == "" })
	if len(uploads) == 0 {
		return nil, nil
	}
	containers := d.plainContainers(ctx)
	if len(containers) == 0 {
		return nil, nil
	}
	bound := map[string]string{}
	ctx, cancel := context.WithTimeout(ctx, volumeListTimeout)
	defer cancel()
	listed, _ := d.docker.VolumeList(ctx, volume.ListOptions{}) // Without the list, bind mounts are still found.
	for _, v := range listed.Volumes {
		bound[v.Name] = api.VolumeHostPath(v.Driver, v.Options)
	}
	for _, m := range uploads {
		for _, c := range containers {
			if writesPath(c, m.InitialData, d.stack.Name, bound) {
				paths = append(paths, m.Path)
				writers = append(writers, containerName(c))
			}
		}
	}
	slices.Sort(writers)
	return slices.Compact(paths), slices.Compact(writers)
}

// writesPath reports whether a container can write to a path. bound has the host paths of volumes with "o: bind". The
// mount of a parent directory counts only within the project, because tools such as file browsers have such mounts.
func writesPath(c container.Summary, path, project string, bound map[string]string) bool {
	if c.State != container.StateRunning && c.State != container.StatePaused && c.State != container.StateRestarting {
		return false
	}
	path = followLinks(path)
	isInProject := c.Labels[labelComposeProject] == project
	return slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool {
		source := followLinks(cmp.Or(bound[m.Name], m.Source))
		return m.RW && (projectdir.Contains(path, source) || isInProject && projectdir.Contains(source, path))
	})
}

// followLinks resolves the symbolic links in a path, if the path exists.
func followLinks(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

// createdServices returns the specs of the services that a plan creates, by their names in the Compose files.
func (d *deployment) createdServices(plan *Plan) map[string]*swarm.ServiceSpec {
	keys := map[string]string{}
	for _, s := range d.stack.Services {
		keys[s.Spec.Name] = s.Key
	}
	created := map[string]*swarm.ServiceSpec{}
	for _, step := range plan.Steps {
		if step.Spec != nil && step.ID == "" {
			created[keys[step.Name]] = step.Spec
		}
	}
	return created
}

// askAboutAnonymousVolumes adds a question for each anonymous volume that a new service has had under Docker Compose.
func (d *deployment) askAboutAnonymousVolumes(ctx context.Context, plan *Plan) {
	created := d.createdServices(plan)
	maps.DeleteFunc(created, func(_ string, spec *swarm.ServiceSpec) bool { return len(compose.AnonymousVolumes(spec)) == 0 })
	if len(created) == 0 {
		return
	}
	for _, c := range d.plainContainers(ctx) {
		spec := created[c.Labels[labelComposeService]]
		if spec == nil || c.Labels[labelComposeProject] != d.stack.Name || strings.EqualFold(c.Labels[labelComposeOneOff], "true") {
			continue
		}
		for _, m := range c.Mounts {
			next := compose.AnonymousVolumes(spec)[m.Destination]
			if next == "" || api.IsScratchPath(m.Destination) || api.HasNoHome(spec.Labels, m.Destination) || !anonymousName().MatchString(m.Name) {
				continue
			}
			if _, err := d.cluster.Volume(ctx, next, endpoint.VolumeParams{}); err == nil {
				continue // The service has run before, and returns to its own data.
			}
			text := fmt.Sprintf(`service %s would start with a new volume at %s, and not with the anonymous volume of Docker Compose's `+
				`container %s: to keep that data, run "docker stop %[3]s", declare a volume with "{external: true, name: %s}", and mount it at %[2]s, `+
				`in a file that only this stack uses. To start without that data, run "docker rm --force %[3]s", which keeps the volume`,
				spec.Name, m.Destination, containerName(c), m.Name)
			plan.addQuestions(api.Question{Kind: api.QuestionReplaceData, Subject: m.Name, Text: text})
		}
	}
}

// warnOfReturningContainers warns if a new service takes the place of a container of Docker Compose with "restart: always".
// The engine starts such a container at the next boot even if it was stopped, and it then competes for data and ports.
func (d *deployment) warnOfReturningContainers(ctx context.Context, plan *Plan) {
	created := d.createdServices(plan)
	if len(created) == 0 {
		return
	}
	for _, c := range d.plainContainers(ctx) {
		service := created[c.Labels[labelComposeService]]
		if service == nil || c.Labels[labelComposeProject] != d.stack.Name {
			continue
		}
		details, err := d.docker.ContainerInspect(ctx, c.ID)
		if err != nil || details.ContainerJSONBase == nil || details.HostConfig == nil || !details.HostConfig.RestartPolicy.IsAlways() {
			continue // The container may have been removed since it was listed.
		}
		text := fmt.Sprintf(`Docker Compose's container %s has "restart: always", so Docker starts it again after a reboot, `+
			`with the service's data and ports: run "docker update --restart=no %[1]s" on its node, or remove the container`, containerName(c))
		plan.Warnings = append(plan.Warnings, "service "+service.Name+": "+text)
		plan.addNote(service.Name, text)
	}
}
