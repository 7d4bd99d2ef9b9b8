package engine

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/go-connections/nat"
	"github.com/docker/go-units"
)

// instance is a container. The engine's lock guards it.
type instance struct {
	networkPID int // see Container.NetworkPID

	id, name string
	imageID  string
	config   *container.Config
	host     *container.HostConfig
	app      App
	mounts   []Mount

	endpoints map[string]*network.EndpointSettings // The key is the name of the network.
	ports     nat.PortMap                          // ports has the host ports while the container runs.

	created, started, finished  time.Time
	starting, removing, removed bool
	process                     *process // process is nil unless the container runs.
	exits                       int      // exits counts how often the container has exited.
	exitCode                    int
	startError                  string
	health                      *container.Health

	output  []outputLine
	records int // records counts the records that the application has tried to write, in all its runs.
	// changed is closed and replaced whenever the container's state or output changes.
	changed chan struct{}
}

func (c *instance) notify() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// findContainer returns the container that has an ID, a name or the beginning of an ID.
func (e *Engine) findContainer(ref string) (*instance, error) {
	prefix := cmp.Or(e.names[strings.TrimPrefix(ref, "/")], ref)
	var found *instance
	for _, c := range e.containers {
		if prefix == "" || !strings.HasPrefix(c.id, prefix) {
			continue
		}
		if found != nil {
			return nil, invalid("multiple IDs found with provided prefix: %s", ref)
		}
		found = c
	}
	if found == nil {
		return nil, notFound("No such container: %s", ref)
	}
	return found, nil
}

func (c *instance) status() container.ContainerState {
	switch {
	case c.process != nil && c.process.paused:
		return container.StatePaused
	case c.process != nil:
		return container.StateRunning
	case c.removing:
		return container.StateRemoving
	case c.started.IsZero():
		return container.StateCreated
	}
	return container.StateExited
}

// statusText returns the status that "docker ps" shows.
func (c *instance) statusText() string {
	up := "Up " + units.HumanDuration(time.Since(c.started))
	switch status := c.status(); {
	case status == container.StatePaused:
		return up + " (Paused)"
	case status == container.StateRemoving:
		return "Removal In Progress"
	case status == container.StateCreated:
		return "Created"
	case status == container.StateExited:
		return fmt.Sprintf("Exited (%d) %s ago", c.exitCode, units.HumanDuration(time.Since(c.finished)))
	case c.health == nil:
		return up
	case c.health.Status == container.Starting:
		return up + " (health: starting)"
	}
	return up + " (" + c.health.Status + ")"
}

// command returns the program and its arguments. It has at least one element.
func (c *instance) command() []string { return slices.Concat(c.config.Entrypoint, c.config.Cmd) }

func (c *instance) mountPoints() []container.MountPoint {
	points := []container.MountPoint{}
	for _, m := range c.mounts {
		point := container.MountPoint{Type: m.Type, Name: m.Volume, Source: m.Source, Destination: m.Target, RW: m.Writable}
		if m.Type == mount.TypeVolume {
			point.Driver = "local"
		}
		points = append(points, point)
	}
	return points
}

func (e *Engine) inspectContainer(_ *call, c *instance) (any, error) {
	stamp := func(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
	now, command := c.snapshot(), c.command()
	settings := &container.NetworkSettings{Networks: c.endpoints}
	settings.Ports = c.ports
	mounts := c.mountPoints()
	for i, m := range mounts {
		if m.Type == mount.TypeVolume { // Docker shows the volume's own directory, even if a device is mounted on it.
			mounts[i].Source = e.VolumePath(m.Name)
		}
	}
	return container.InspectResponse{
		ContainerJSONBase: &container.ContainerJSONBase{
			ID:         c.id,
			Name:       "/" + c.name,
			Created:    stamp(c.created),
			Path:       command[0],
			Args:       command[1:],
			Image:      c.imageID,
			Driver:     "vfs",
			Platform:   "linux",
			HostConfig: c.host,
			State: &container.State{
				Status:     c.status(),
				Running:    now.Running,
				Paused:     now.Paused,
				Pid:        now.PID,
				ExitCode:   c.exitCode,
				Error:      c.startError,
				StartedAt:  stamp(c.started),
				FinishedAt: stamp(c.finished),
				Health:     c.health,
			},
		},
		Mounts:          mounts,
		Config:          c.config,
		NetworkSettings: settings,
	}, nil
}

func (c *instance) summary() container.Summary {
	s := container.Summary{
		ID:              c.id,
		Names:           []string{"/" + c.name},
		Image:           c.config.Image,
		ImageID:         c.imageID,
		Command:         strings.Join(c.command(), " "),
		Created:         c.created.Unix(),
		Ports:           c.listedPorts(),
		Labels:          c.config.Labels,
		State:           c.status(),
		Status:          c.statusText(),
		NetworkSettings: &container.NetworkSettingsSummary{Networks: c.endpoints},
		Mounts:          c.mountPoints(),
	}
	s.HostConfig.NetworkMode = string(c.host.NetworkMode)
	return s
}

func (e *Engine) listContainers(r *call) (any, error) {
	filter, err := e.filtersOf(r, "id", "name", "label", "status", "health", "volume", "network")
	if err != nil {
		return nil, err
	}
	limit, _ := strconv.Atoi(r.query("limit")) // Without the parameter, there is no limit.
	all := r.flag("all") || filter.Contains("status") || limit > 0
	list := []container.Summary{}
	for _, c := range slices.Backward(e.containers) {
		if (all || c.process != nil) && c.matches(filter) {
			list = append(list, c.summary())
		}
	}
	if limit > 0 {
		list = list[:min(limit, len(list))]
	}
	return list, nil
}

func (c *instance) matches(filter filters.Args) bool {
	health := container.NoHealthcheck
	if c.health != nil {
		health = c.health.Status
	}
	anyValue := func(key string, has func(string) bool) bool {
		return !filter.Contains(key) || slices.ContainsFunc(filter.Get(key), has)
	}
	return filter.MatchKVList("label", c.config.Labels) && filter.Match("id", c.id) &&
		(filter.Match("name", c.name) || filter.Match("name", "/"+c.name)) &&
		filter.ExactMatch("status", c.status()) && filter.ExactMatch("health", health) &&
		anyValue("volume", c.mountsVolume) && anyValue("network", c.hasNetwork)
}

func (c *instance) mountsVolume(name string) bool {
	return slices.ContainsFunc(c.mounts, func(m Mount) bool { return m.Volume == name })
}

func (c *instance) hasNetwork(ref string) bool {
	for name, endpoint := range c.endpoints {
		if name == ref || strings.HasPrefix(endpoint.NetworkID, ref) {
			return true
		}
	}
	return false
}
