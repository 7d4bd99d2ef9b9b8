package docker

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The engine's embedded DNS resolver answers for the hostnames of all local containers on a container's
// networks before it asks the cluster's DNS server. On a network that several stacks share, such as ingress,
// a container's hostname could therefore shadow a service of another stack or a host outside the cluster.
// Containers on such networks get their own resolv.conf, which points directly to the cluster's DNS server.

const resolvConf = "/etc/resolv.conf"

// These files hold the default DNS settings that the engine uses for containers without DNS settings of their own.
const (
	engineConfig = "/etc/docker/daemon.json"
	// systemdResolvConf is the file that Docker Engine reads if the host's only name server is the local
	// systemd-resolved stub.
	systemdResolvConf = "/run/systemd/resolve/resolv.conf"
	systemdServer     = "127.0.0.53"
)

// usesClusterDNSDirectly reports whether a task should query the cluster's DNS server directly, because the task is on a
// network that is not private to its stack. The result is false if the service sets its own name servers, or
// if the task is on a network of the local engine, whose names the cluster's DNS server does not know.
func usesClusterDNSDirectly(s *api.NodeState, a *api.Assignment) bool {
	t := &a.Revision.Spec.TaskTemplate
	if d := t.ContainerSpec.DNSConfig; d != nil && len(d.Nameservers) > 0 {
		return false
	}
	if len(api.PredefinedOf(t))+len(api.NodeLocalNetworks(t, s.Network)) > 0 {
		return false
	}
	stack := a.Revision.Spec.Labels[api.StackLabel]
	if stack == "" && a.Scope != nil {
		stack = a.Scope.Stack // A canary has no stack label of its own.
	}
	return slices.ContainsFunc(a.Task.Networks, func(at api.Attachment) bool {
		n := s.Networks[at.NetworkID]
		return n != nil && (stack == "" || n.Spec.Labels[api.StackLabel] != stack)
	})
}

// mountsResolvConf reports whether the service provides its own /etc/resolv.conf through a mount, a secret or
// a config.
func mountsResolvConf(mounts []mount.Mount, files []file) bool {
	return slices.ContainsFunc(mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == resolvConf }) ||
		slices.ContainsFunc(files, func(f file) bool { return path.Clean(f.target) == resolvConf })
}

// resolverSettings holds the settings of a resolv.conf other than the name servers. The JSON field names
// match Docker's daemon.json.
type resolverSettings struct {
	Search  []string `json:"dns-search"`
	Options []string `json:"dns-opts"`
}

// resolvConfText returns the resolv.conf that the engine would write, but with the given name servers. Each
// setting comes from the service if set there, otherwise from the engine's configuration, and otherwise from
// the host.
func resolvConfText(servers []string, service *swarm.DNSConfig, engine, host resolverSettings) []byte {
	if service == nil {
		service = &swarm.DNSConfig{}
	}
	search := slices.Clone(firstSet(service.Search, engine.Search, host.Search))
	// In Docker, "." means that there are no search domains.
	search = slices.DeleteFunc(search, func(s string) bool { return s == "." })
	options := slices.Clone(firstSet(service.Options, engine.Options, host.Options))
	options = slices.DeleteFunc(options, func(o string) bool {
		dots, ok := strings.CutPrefix(o, "ndots:")
		_, err := strconv.ParseUint(dots, 10, 31)
		return ok && err != nil
	})
	if !slices.ContainsFunc(options, func(o string) bool { return strings.HasPrefix(o, "ndots:") }) {
		options = append(options, "ndots:0") // Service names have no dots.
	}
	var b strings.Builder
	b.WriteString("# Written by shoal when it created the container. Changes stay as long as that.\n")
	for _, s := range servers {
		b.WriteString("nameserver " + s + "\n")
	}
	if len(search) > 0 {
		b.WriteString("search " + strings.Join(search, " ") + "\n")
	}
	b.WriteString("options " + strings.Join(options, " ") + "\n")
	return []byte(b.String())
}

func firstSet(lists ...[]string) []string {
	for _, l := range lists {
		if len(l) > 0 {
			return l
		}
	}
	return nil
}

// parseResolvConf returns the settings and the servers of a resolv.conf.
func parseResolvConf(text string) (rs resolverSettings, servers []string) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		switch f[0] {
		case "nameserver":
			servers = append(servers, f[1])
		case "domain", "search": // The last "domain" or "search" line wins.
			rs.Search = f[1:]
		case "options":
			rs.Options = append(rs.Options, f[1:]...)
		}
	}
	return rs, servers
}

// resolvConfFile returns the resolv.conf for a task's container. Settings that cannot be read are omitted,
// because most programs work without them and the engine has already reported the error.
func (tf *TaskFiles) resolvConfFile(service *swarm.DNSConfig, readOnly bool) file {
	var engine resolverSettings
	if b, err := os.ReadFile(engineConfig); err == nil && json.Unmarshal(b, &engine) != nil {
		engine = resolverSettings{}
	}
	b, _ := os.ReadFile(resolvConf)
	host, servers := parseResolvConf(string(b))
	if slices.Equal(servers, []string{systemdServer}) {
		b, _ = os.ReadFile(systemdResolvConf)
		host, _ = parseResolvConf(string(b))
	}
	return file{target: resolvConf, mode: 0o644, writable: !readOnly, data: resolvConfText(tf.dns, service, engine, host)}
}

// resolversDir returns the directory for the resolv.conf files of containers. It is in the state directory
// because these files must survive a reboot, as the containers do.
func resolversDir(stateDir string) string {
	if stateDir == "" {
		return ""
	}
	return filepath.Join(stateDir, "resolvers")
}
