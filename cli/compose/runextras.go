package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// This file converts --publish and --volume of "compose run".

// addPorts adds the ports of one value of --publish.
func addPorts(options *api.RunOptions, text string) error {
	mappings, err := nat.ParsePortSpec(text)
	if err != nil {
		return compose.PortError(err)
	}
	for _, m := range mappings {
		published, err := strconv.ParseUint(cmp.Or(m.Binding.HostPort, "0"), 10, 16)
		if err != nil {
			return errors.New("a range of published ports needs a range of target ports")
		}
		options.Ports = append(options.Ports, swarm.PortConfig{
			Protocol: swarm.PortConfigProtocol(m.Port.Proto()), TargetPort: uint32(m.Port.Int()), PublishedPort: uint32(published),
		})
		if m.Binding.HostIP == "" {
			continue
		}
		ip, err := netip.ParseAddr(m.Binding.HostIP)
		if err != nil || published == 0 {
			return errors.New("must be IP:PUBLISHED:TARGET, such as 127.0.0.1:8080:80")
		}
		options.HostIPs = append(options.HostIPs, api.HostIP{Addr: ip, Port: uint16(published), Protocol: m.Port.Proto()})
	}
	return nil
}

// releasePorts removes the ports of a service that exists only for one-off commands, so that these can publish them.
// It also removes the settings that need ports.
func releasePorts(spec *swarm.ServiceSpec) {
	if spec.EndpointSpec != nil {
		spec.EndpointSpec.Ports = nil
	}
	maps.DeleteFunc(spec.Labels, func(label, _ string) bool {
		return label == api.HostIPLabel || label == api.ProxyProtocolLabel || strings.HasPrefix(label, api.AutoscaleLabel)
	})
}

// completeOptions adds the mounts of --volume.
func (r *oneOff) completeOptions(ctx context.Context, d stack.Deployment) error {
	for _, text := range r.in.List("volume") {
		m, err := d.Project.RunMount(d.Stack.Name, text)
		if err == nil && m.Type == mount.TypeBind {
			r.options.NodeID = r.cli.LocalNode(ctx)
			m, err = withHostPath(m, r.options.NodeID != "")
		}
		if err != nil {
			return fmt.Errorf("--volume %q: %w", text, err)
		}
		r.options.Mounts = append(r.options.Mounts, m)
	}
	return nil
}

// withHostPath gives a bind mount its path on the node. On any other machine, it refuses a path that means the user's files:
// the command would succeed, and leave its backup where the user does not look.
func withHostPath(m mount.Mount, isOnNode bool) (mount.Mount, error) {
	dir, err := os.Getwd()
	if err != nil {
		return m, err
	}
	if !isOnNode {
		if !path.IsAbs(m.Source) || dir != "/" && projectdir.Contains(dir, m.Source) {
			err = errors.New("the container runs on a node that does not have this folder: " +
				"redirect standard input or output, or run the command on a manager")
		}
		return m, err
	}
	if rest, isInHome := strings.CutPrefix(m.Source+"/", "~/"); isInHome {
		if dir, err = os.UserHomeDir(); err != nil {
			return m, err
		}
		m.Source = rest
	}
	if !filepath.IsAbs(m.Source) {
		m.Source = filepath.Join(dir, m.Source)
	}
	m.BindOptions = cmp.Or(m.BindOptions, &mount.BindOptions{})
	m.BindOptions.CreateMountpoint = true
	return m, nil
}
