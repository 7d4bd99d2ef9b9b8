package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ChoosePort picks a host port for a standalone container on a cluster network. It returns p with the first
// free port number in the range from first to last, or with any free number if first and last are 0. If no
// port is free, the error names the owner of the last port tried. The argument own lists the ports that were
// already assigned to the container.
func (ps *Ports) ChoosePort(ctx context.Context, s *api.NodeState, p api.Port, first, last uint16, own []api.Port) (api.Port, error) {
	var taken error
	for i := range max(int(last)-int(first)+1, 1) {
		p.Published = first + uint16(i)
		if first != 0 {
			if taken = ps.portFree(ctx, s, p, own); !errdefs.IsConflict(taken) {
				return p, taken
			}
			continue
		}
		for range maxPortAttempts {
			number, err := unusedPort(p.Protocol)
			if err != nil {
				return p, err
			}
			p.Published = number
			if taken = ps.portFree(ctx, s, p, own); !errdefs.IsConflict(taken) {
				return p, taken
			}
		}
	}
	return p, taken
}

// portFree returns an error if a host port is in use. The error names the service, container or process that
// uses the port.
func (ps *Ports) portFree(ctx context.Context, s *api.NodeState, p api.Port, own []api.Port) error {
	if slices.ContainsFunc(own, p.Overlaps) {
		return ps.portTaken(ctx, p, "the container itself")
	}
	if owner := servicePort(s, p); owner != "" {
		return ps.portTaken(ctx, p, owner)
	}
	all, err := ps.published(ctx)
	if err != nil {
		return err
	}
	owner := ""
	if ps.hostOwner != nil {
		if owner, err = ps.hostOwner(p); err != nil {
			return fmt.Errorf("find out which program uses port %s: %w", p.Name(), err)
		}
	}
	for _, o := range all {
		// The engine holds a socket open for each port that it publishes. If no such socket exists, the
		// engine has just closed the port because the container's default route moved to another network. The
		// engine keeps listing the port for a short time, so ignore that entry.
		if o.Overlaps(p) && (!o.byEngine || owner != "" || ps.hostOwner == nil) {
			return ps.portTaken(ctx, p, "container "+o.container)
		}
	}
	if owner != "" {
		return ps.portTaken(ctx, p, owner)
	}
	return nil
}

// servicePort returns the service that uses a host port, either through the routing mesh or through a
// host-mode task on this node. It returns "" if no service uses the port.
func servicePort(s *api.NodeState, p api.Port) string {
	if s == nil {
		return ""
	}
	for _, e := range s.Endpoints {
		if slices.ContainsFunc(e.Ports, p.Overlaps) {
			return "service " + e.ServiceName
		}
	}
	for _, a := range s.Tasks {
		spec := &a.Revision.Spec
		if api.Terminal(a.Task.Status.State) || spec.EndpointSpec == nil {
			continue
		}
		bound := api.HostIPsOf(spec.Labels)
		for _, o := range spec.EndpointSpec.Ports {
			port := api.Port{Protocol: string(o.Protocol), Published: uint16(o.PublishedPort)}
			port.HostIPs = bound.Of(port.Protocol, port.Published)
			if o.PublishMode == swarm.PortConfigPublishModeHost && p.Overlaps(port) {
				return "service " + spec.Name
			}
		}
	}
	return ""
}

// FailedStarts returns the standalone containers on cluster networks that have a restart policy but that the
// engine failed to start. The result maps each container name to the error. The engine tries to start such
// containers only once, during its own startup.
func (nw *Networks) FailedStarts(ctx context.Context) (map[string]string, error) {
	c, err := nw.conn.engine(ctx)
	if err != nil {
		return nil, err
	}
	ours, err := c.NetworkList(ctx, network.ListOptions{Filters: filters.NewArgs(filters.Arg("driver", nw.driver))})
	if err != nil || len(ours) == 0 {
		return nil, translateError(err)
	}
	wanted := filters.NewArgs(filters.Arg("status", container.StateExited))
	for _, n := range ours {
		wanted.Add("network", n.ID)
	}
	all, err := c.ContainerList(ctx, container.ListOptions{All: true, Filters: wanted})
	if err != nil {
		return nil, translateError(err)
	}
	failed := map[string]string{}
	for _, ct := range all {
		if ct.Labels[labelTaskID] != "" {
			continue
		}
		in, err := c.ContainerInspect(ctx, ct.ID)
		if err != nil || in.State == nil || in.HostConfig == nil {
			continue // The container was removed in the meantime.
		}
		if in.State.Error != "" && !in.HostConfig.RestartPolicy.IsNone() {
			failed[strings.TrimPrefix(in.Name, "/")] = in.State.Error
		}
	}
	return failed, nil
}
