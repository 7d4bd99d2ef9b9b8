package engine

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/go-connections/nat"
	"golang.org/x/sys/unix"
)

func (e *Engine) createContainer(r *call) (any, error) {
	var request container.CreateRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if request.Config == nil {
		return nil, invalid("config cannot be empty in order to create a container")
	}
	c := &instance{id: e.newID(), config: request.Config, host: cmp.Or(request.HostConfig, &container.HostConfig{}), changed: make(chan struct{})}
	if err := e.checkHostConfig(c.host); err != nil {
		return nil, err
	}
	img, ok := e.images.find(c.config.Image)
	if !ok {
		return nil, notFound("No such image: %s", shortImageName(c.config.Image))
	}
	c.inherit(img)
	var err error
	if c.app, err = ParseApp(img.Labels[AppLabel], variable(c.config.Env, AppVariable), commandFields(c.command())); err != nil {
		return nil, e.unsupported("the application of image %s: %v", c.config.Image, err)
	}
	c.setEndpoints(request.NetworkingConfig)
	c.name = cmp.Or(strings.TrimPrefix(r.query("name"), "/"), "container_"+c.id[:12])
	if err := e.reserveName(c.name, c.id); err != nil {
		return nil, err
	}
	err = e.work(r.life, 1)
	if err == nil {
		err = e.checkDiskSpace(c)
	}
	if err == nil {
		c.mounts, err = e.registerMounts(c)
	}
	if err != nil {
		delete(e.names, c.name)
		return nil, err
	}
	c.created = time.Now()
	e.containers = append(e.containers, c)
	e.publishContainer(c, events.ActionCreate, nil)
	e.emit(Event{Kind: Created, Container: c.snapshot()})
	return newObject{container.CreateResponse{ID: c.id, Warnings: []string{}}}, nil
}

func (e *Engine) reserveName(name, id string) error {
	if !validName(name) {
		return invalid("Invalid container name (%s), only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed", name)
	}
	if other := e.names[name]; other != "" {
		return conflict("Conflict. The container name %q is already in use by container %q. "+
			"You have to remove (or rename) that container to be able to reuse that name.", "/"+name, other)
	}
	e.names[name] = id
	return nil
}

// validName reports whether Docker accepts a name for a container or a volume.
func validName(name string) bool {
	const punctuation = "_.-"
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789" + punctuation
	return len(name) > 1 && strings.Trim(name, allowed) == "" && !strings.Contains(punctuation, name[:1])
}

// checkHostConfig makes the checks that Docker makes both when it creates a container and when it starts it.
func (e *Engine) checkHostConfig(host *container.HostConfig) error {
	const minMemory = 6 << 20
	switch driver := host.LogConfig.Type; {
	case !host.RestartPolicy.IsNone():
		return e.unsupported("the restart policy %q", host.RestartPolicy.Name)
	case len(host.VolumesFrom) > 0:
		return e.unsupported("VolumesFrom")
	case !slices.Contains([]string{"", "runc", "io.containerd.runc.v2"}, host.Runtime):
		return invalid("unknown or invalid runtime name: %s", host.Runtime)
	case driver != "" && driver != "none" && !slices.Contains(logDrivers(), driver):
		return internalError("error looking up logging plugin %s: plugin %[1]q not found", driver)
	case host.Memory != 0 && host.Memory < minMemory:
		return invalid("Minimum memory limit allowed is 6MB")
	case host.NanoCPUs > HostCPUs*1e9:
		return invalid("range of CPUs is from 0.01 to %d.00, as there are only %[1]d CPUs available", HostCPUs)
	}
	return e.checkMounts(host.Mounts)
}

// checkDiskSpace fails on a full disk, as Docker does when it writes the files of a container.
func (e *Engine) checkDiskSpace(c *instance) error {
	var disk unix.Statfs_t
	if unix.Statfs(e.cfg.Root, &disk) == nil && disk.Blocks > 0 && disk.Bavail == 0 {
		return &os.PathError{Op: "mkdir", Path: filepath.Join(e.cfg.Root, "containers", c.id), Err: unix.ENOSPC}
	}
	return nil
}

// inherit completes a container's configuration with the defaults of its image.
func (c *instance) inherit(img Image) {
	c.imageID = img.ID
	config := c.config
	config.Hostname = cmp.Or(config.Hostname, c.id[:12])
	labels := map[string]string{}
	maps.Copy(labels, img.Labels)
	maps.Copy(labels, config.Labels)
	config.Labels = labels
	for _, entry := range img.Env {
		name, _, _ := strings.Cut(entry, "=")
		if !slices.ContainsFunc(config.Env, func(own string) bool { return strings.HasPrefix(own, name+"=") }) {
			config.Env = append(config.Env, entry)
		}
	}
	if len(config.Entrypoint) == 0 {
		config.Entrypoint = img.Entrypoint
		if len(config.Cmd) == 0 {
			config.Cmd = img.Cmd
		}
	}
	if len(c.command()) == 0 {
		config.Cmd = []string{"/app"} // Simulated images need not name a program, because their App is what runs.
	}
	for _, port := range img.ExposedPorts {
		config.ExposedPorts = withKey(config.ExposedPorts, nat.Port(port))
	}
	for _, path := range img.Volumes {
		config.Volumes = withKey(config.Volumes, path)
	}
	config.Healthcheck = mergeHealthcheck(config.Healthcheck, img.Healthcheck)
	c.host.LogConfig.Type = cmp.Or(c.host.LogConfig.Type, "json-file")
	c.host.Runtime = cmp.Or(c.host.Runtime, "runc")
}

func withKey[K comparable](set map[K]struct{}, key K) map[K]struct{} {
	if set == nil {
		set = map[K]struct{}{}
	}
	set[key] = struct{}{}
	return set
}

func (e *Engine) renameContainer(r *call, c *instance) (any, error) {
	name := strings.TrimPrefix(r.query("name"), "/")
	if name == c.name {
		return nil, invalid("Renaming a container with the same name as its current name")
	}
	if err := e.reserveName(name, c.id); err != nil {
		return nil, err
	}
	old := c.name
	delete(e.names, old)
	c.name = name
	e.publishContainer(c, events.ActionRename, map[string]string{"oldName": "/" + old})
	return nil, nil
}

// updateContainer changes the CPU and memory limits. The other resources have no effect in the simulation.
func (e *Engine) updateContainer(r *call, c *instance) (any, error) {
	var update container.UpdateConfig
	if err := r.decode(&update); err != nil {
		return nil, err
	}
	if err := e.checkHostConfig(&container.HostConfig{Resources: update.Resources, RestartPolicy: update.RestartPolicy}); err != nil {
		return nil, err
	}
	c.host.NanoCPUs = cmp.Or(update.NanoCPUs, c.host.NanoCPUs)
	c.host.Memory = cmp.Or(update.Memory, c.host.Memory)
	e.publishContainer(c, events.ActionUpdate, nil)
	return container.UpdateResponse{}, nil
}
