package docker

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// publishedPort is a port of the host that a container publishes.
type publishedPort struct {
	api.Port
	container string // The name of the container.
	byMesh    bool   // The routing mesh forwards the port to a standalone container.
	byEngine  bool   // The Docker Engine forwards the port to a running container.
}

// Publishers has the host ports that containers publish, or will publish when they start.
type Publishers map[api.SocketPort][]publishedPort

// Of returns the name of the container that has a host port, or "".
func (all Publishers) Of(p api.Port) string {
	for _, o := range all[api.SocketPort{Protocol: p.Protocol, Number: p.Published}] {
		if o.Overlaps(p) {
			return o.container
		}
	}
	return ""
}

// Publishers asks the engine which containers publish host ports.
func (ps *Ports) Publishers(ctx context.Context) (Publishers, error) {
	ports, err := ps.published(ctx)
	all := Publishers{}
	for _, p := range ports {
		key := api.SocketPort{Protocol: p.Protocol, Number: p.Published}
		all[key] = append(all[key], p)
	}
	return all, err
}

// Published maps host ports, such as "80/tcp", to the name of the container that publishes the port or will
// publish it when it starts.
func (ps *Ports) Published(ctx context.Context) (map[string]string, error) {
	all, err := ps.published(ctx)
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for _, p := range all {
		if at := fmt.Sprintf("%d/%s", p.Published, p.Protocol); out[at] == "" {
			out[at] = p.container
		}
	}
	return out, nil
}

// publishedByMesh returns the host ports that the routing mesh forwards to a standalone container on cluster
// networks. The Docker Engine does not know about these ports.
func (ps *Ports) publishedByMesh(ct container.Summary) (out []api.Port) {
	if ps.meshPorts == nil || ct.NetworkSettings == nil {
		return nil
	}
	for _, n := range ct.NetworkSettings.Networks {
		if n == nil {
			continue
		}
		if at, err := netip.ParseAddr(n.IPAddress); err == nil {
			out = append(out, ps.meshPorts(at)...)
		}
	}
	return out
}

func (ps *Ports) published(ctx context.Context) (out []publishedPort, err error) {
	c, err := ps.conn.engine(ctx)
	if err != nil {
		return nil, err
	}
	live := filters.NewArgs()
	for _, state := range []container.ContainerState{container.StateCreated, container.StateRunning, container.StatePaused, container.StateRestarting} {
		live.Add("status", string(state))
	}
	cs, err := c.ContainerList(ctx, container.ListOptions{Filters: live})
	if err != nil {
		return nil, translateError(err)
	}
	for _, ct := range cs {
		if len(ct.Names) == 0 {
			continue
		}
		name := strings.TrimPrefix(ct.Names[0], "/")
		for _, p := range ct.Ports {
			if p.PublicPort > 0 {
				out = append(out, publishedPort{api.Port{Protocol: p.Type, Target: p.PrivatePort, Published: p.PublicPort, HostIPs: hostIPs(p.IP)}, name, false, true})
			}
		}
		for _, p := range ps.publishedByMesh(ct) {
			out = append(out, publishedPort{p, name, true, false})
		}
		if chosen := ct.Labels[labelPorts]; chosen != "" {
			for p := range strings.SplitSeq(chosen, ",") {
				number, protocol, _ := strings.Cut(p, "/")
				if n, err := strconv.ParseUint(number, 10, 16); err == nil {
					out = append(out, publishedPort{api.Port{Protocol: protocol, Published: uint16(n)}, name, false, false})
				}
			}
		}
	}
	return out, nil
}
