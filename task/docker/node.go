package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// nanoCPUs is the number of NanoCPUs, Docker's unit of CPU resources, in one core.
const nanoCPUs = 1_000_000_000

// Ping returns an error if the engine does not answer.
func (cn *Connection) Ping(ctx context.Context) error {
	return cn.do(ctx, func(c *client.Client) error {
		_, err := c.Ping(ctx)
		return err
	})
}

// Describe returns the platform, resources and plugins of the engine's machine. It returns an error if the
// engine is in swarm mode, because two orchestrators would conflict.
func (cn *Connection) Describe(ctx context.Context) (swarm.NodeDescription, error) {
	c, err := cn.engine(ctx)
	if err != nil {
		return swarm.NodeDescription{}, err
	}
	info, err := c.Info(ctx)
	if err != nil {
		return swarm.NodeDescription{}, translateError(err)
	}
	cn.addressPools.Store(poolRanges(&info))
	cn.lastInfo.Store(&info)
	cn.lastDataDir.Store(&info.DockerRootDir)
	managed, err := c.PluginList(ctx, filters.NewArgs(filters.Arg("enabled", "true")))
	if err := translateError(err); errdefs.IsUnavailable(err) || ctx.Err() != nil {
		return swarm.NodeDescription{}, err
	}
	// If listing plugins fails for another reason, assume that there are no plugins. Not every engine that
	// implements the Docker API supports plugins.
	return describe(&info, managed)
}

func describe(info *system.Info, managed types.PluginsListResponse) (swarm.NodeDescription, error) {
	if st := info.Swarm.LocalNodeState; st != "" && st != swarm.LocalNodeStateInactive {
		return swarm.NodeDescription{}, &engineError{
			text: `this engine is in swarm mode: "shoal import --from unix:///var/run/docker.sock" shows how its services would move to shoal, without changing anything; if the services are not needed, run "docker swarm leave" on the engine first`,
			kind: errdefs.ErrFailedPrecondition,
		}
	}
	d := swarm.NodeDescription{
		Hostname: info.Name,
		Platform: swarm.Platform{Architecture: architecture(info.Architecture), OS: info.OSType},
		Resources: swarm.Resources{
			NanoCPUs: int64(info.NCPU) * nanoCPUs, MemoryBytes: info.MemTotal, GenericResources: info.GenericResources,
		},
		Engine: swarm.EngineDescription{EngineVersion: info.ServerVersion, Labels: map[string]string{}},
	}
	for _, l := range info.Labels {
		if k, v, ok := strings.Cut(l, "="); ok {
			d.Engine.Labels[k] = v
		}
	}
	d.Engine.Plugins = plugins(&info.Plugins, managed)
	for _, name := range slices.Sorted(maps.Keys(info.Runtimes)) {
		if !api.CommonRuntime(name) {
			d.Engine.Plugins = append(d.Engine.Plugins, swarm.PluginDescription{Type: api.RuntimePlugin, Name: name})
		}
	}
	return d, nil
}

// pluginTypes maps the capabilities of managed plugins to the types in node
// descriptions.
var pluginTypes = map[string]string{
	"volumedriver": "Volume", "networkdriver": "Network", "logdriver": "Log", "authz": "Authorization",
}

// plugins lists an engine's drivers. Built-in drivers and legacy socket plugins come from the engine's info.
// Managed plugins (docker plugin install) are not in that info, so they are passed separately.
func plugins(own *system.PluginsInfo, managed types.PluginsListResponse) (out []swarm.PluginDescription) {
	for typ, names := range map[string][]string{
		"Volume": own.Volume, "Network": own.Network, "Authorization": own.Authorization, "Log": own.Log,
	} {
		for _, name := range names {
			out = append(out, swarm.PluginDescription{Type: typ, Name: name})
		}
	}
	for _, p := range managed {
		for _, t := range p.Config.Interface.Types {
			if typ := pluginTypes[t.Capability]; t.Prefix == "docker" && typ != "" && p.Enabled {
				out = append(out, swarm.PluginDescription{Type: typ, Name: p.Name})
			}
		}
	}
	slices.SortFunc(out, func(a, b swarm.PluginDescription) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name))
	})
	return slices.Compact(out)
}

// architecture converts the CPU architecture that the engine reports to the kernel's name for it, such as
// x86_64. Docker Swarm uses the kernel's names in placement constraints.
func architecture(name string) string {
	switch name {
	case "amd64":
		return "x86_64"
	case "arm64":
		return "aarch64"
	}
	return name
}

// RemoveAll removes every container and network of a cluster when this node leaves the cluster. An empty
// clusterID means all clusters that this engine has been part of.
func (e *Executor) RemoveAll(ctx context.Context, clusterID string) error {
	c, err := e.conn.engine(ctx)
	if err != nil {
		return err
	}
	cs, err := c.ContainerList(ctx, container.ListOptions{All: true, Filters: clusterFilter(clusterID)})
	if err != nil {
		return translateError(err)
	}
	var errs []error
	for _, ct := range cs {
		err := e.Remove(ctx, ct.ID)
		if errdefs.IsConflict(err) { // The engine is still carrying out a removal that the now stopped worker requested.
			err = awaitRemoval(ctx, c, ct.ID)
		}
		if err != nil && !errdefs.IsNotFound(err) {
			errs = append(errs, fmt.Errorf("remove container %s: %w", ct.ID, err))
		}
	}
	errs = append(errs, e.networks.removeAll(ctx, c, clusterID), e.files.secrets.clear(), e.files.resolvers.clear())
	return errors.Join(errs...)
}

func (nw *Networks) removeAll(ctx context.Context, c *client.Client, clusterID string) error {
	var errs []error
	nw.mu.Lock()
	defer nw.mu.Unlock()
	ns, err := c.NetworkList(ctx, network.ListOptions{Filters: clusterFilter(clusterID)})
	if err != nil {
		errs = append(errs, translateError(err))
	}
	for _, n := range ns {
		// Standalone containers are kept, but are disconnected from the network.
		if in, err := c.NetworkInspect(ctx, n.ID, network.InspectOptions{}); err == nil {
			for id := range in.Containers {
				// If disconnecting fails, removing the network also fails and reports the error.
				_ = c.NetworkDisconnect(ctx, n.ID, id, true)
			}
		}
		if err := translateError(c.NetworkRemove(ctx, n.ID)); err != nil && !errdefs.IsNotFound(err) {
			errs = append(errs, fmt.Errorf("remove network %s: %w", n.Name, err))
		}
	}
	return errors.Join(errs...)
}

// removalTime limits how long to wait for a container removal that the engine has already started.
const removalTime = 30 * time.Second

// awaitRemoval waits until the engine has removed a container.
func awaitRemoval(ctx context.Context, c *client.Client, id string) error {
	ctx, cancel := context.WithTimeout(ctx, removalTime)
	defer cancel()
	removed, failed := c.ContainerWait(ctx, id, container.WaitConditionRemoved)
	select {
	case err := <-failed:
		return translateError(err)
	case result := <-removed:
		if result.Error != nil {
			return errors.New(result.Error.Message)
		}
		return nil
	}
}

// Info returns the system information of the Docker Engine, as in "docker info".
func (cn *Connection) Info(ctx context.Context) (info system.Info, err error) {
	err = cn.do(ctx, func(c *client.Client) error {
		info, err = c.Info(ctx)
		return err
	})
	return info, err
}

// cachedInfo returns the engine's system info, for the fields that change only when the engine restarts. The
// caller must not modify the result. The engine runs several programs to collect its system info, which takes 30
// to 120 ms. So cachedInfo asks at most once per connection, and not at all if Describe has already done so.
func (cn *Connection) cachedInfo(ctx context.Context) (*system.Info, error) {
	if info := cn.lastInfo.Load(); info != nil {
		return info, nil
	}
	info, err := cn.Info(ctx)
	if err != nil {
		return nil, err
	}
	cn.lastInfo.Store(&info)
	cn.lastDataDir.Store(&info.DockerRootDir)
	return &info, nil
}

// ImagesSize returns the disk space that the engine's images use, with each layer counted once. It fails for
// API versions before 1.42, where the engine cannot measure only images and would also scan all containers.
func (im *Images) ImagesSize(ctx context.Context) (size uint64, err error) {
	err = im.conn.do(ctx, func(c *client.Client) error {
		if versions.LessThan(c.ClientVersion(), "1.42") {
			return errdefs.ErrNotImplemented.WithMessage("this Docker engine cannot report the disk usage of images separately")
		}
		u, err := c.DiskUsage(ctx, types.DiskUsageOptions{Types: []types.DiskUsageObject{types.ImageObject}})
		size = uint64(max(0, u.LayersSize))
		return err
	})
	return size, err
}

// DataDir returns the Docker Engine's data directory, such as /var/lib/docker.
func (cn *Connection) DataDir(ctx context.Context) (string, error) {
	info, err := cn.cachedInfo(ctx)
	if err != nil {
		return "", err
	}
	return info.DockerRootDir, nil
}
