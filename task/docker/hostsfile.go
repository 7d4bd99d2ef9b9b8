package docker

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The engine writes all addresses of a container to its /etc/hosts, and resolvers prefer IPv6. A server that listens
// on its own hostname, as Next.js does, would therefore listen only on its IPv6 address on the ingress network. So a
// task whose other networks have no IPv6 gets a hosts file with IPv4 addresses only, as in Swarm.

const hostsFilePath = "/etc/hosts"

// standardHosts contains the lines that the engine puts at the start of every container's /etc/hosts.
const standardHosts = "127.0.0.1\tlocalhost\n" +
	"::1\tlocalhost ip6-localhost ip6-loopback\n" +
	"fe00::0\tip6-localnet\n" +
	"ff00::0\tip6-mcastprefix\n" +
	"ff02::1\tip6-allnodes\n" +
	"ff02::2\tip6-allrouters\n"

// hasIPv6OnIngressOnly reports whether a task's only IPv6 address is on the ingress network. It returns false
// for a task on a network that the engine manages, because the addresses on such a network are not known
// before the task starts.
func hasIPv6OnIngressOnly(s *api.NodeState, a *api.Assignment) (only bool) {
	t := &a.Revision.Spec.TaskTemplate
	if len(api.PredefinedOf(t))+len(api.NodeLocalNetworks(t, s.Network)) > 0 {
		return false
	}
	for _, at := range a.Task.Networks {
		n := s.Networks[at.NetworkID]
		if !at.IPv6(n).IsValid() {
			continue
		}
		if !n.Spec.Ingress {
			return false
		}
		only = true
	}
	return only
}

// ownHostsFile returns the /etc/hosts file that shoal generates for a task, without the container's own name
// yet. It returns nil if the task uses the engine's hosts file or its service mounts a hosts file. files are
// the task's secrets and configs.
func (tf *TaskFiles) ownHostsFile(s *api.NodeState, a *api.Assignment, host *container.HostConfig, files []file) []file {
	replaced := func(target string) bool { return path.Clean(target) == hostsFilePath }
	fromService := slices.ContainsFunc(host.Mounts, func(m mount.Mount) bool { return replaced(m.Target) }) ||
		slices.ContainsFunc(files, func(f file) bool { return replaced(f.target) })
	if tf.resolvers.dir == "" || fromService || !hasIPv6OnIngressOnly(s, a) {
		return nil
	}
	text := []byte(standardHosts)
	for _, extra := range host.ExtraHosts {
		name, addr, _ := strings.Cut(extra, ":")
		if addr == "host-gateway" {
			return nil // only the engine knows the IP address for host-gateway
		}
		text = fmt.Appendf(text, "%s\t%s\n", addr, name)
	}
	return []file{{target: hostsFilePath, mode: 0o644, writable: !host.ReadonlyRootfs, data: text}}
}

// addOwnName appends a container's own hostname to its generated /etc/hosts file. This happens after the
// container is created, because the default hostname is derived from the container ID.
func (tf *TaskFiles) addOwnName(a *api.Assignment, id string, config *container.Config, mounts []mount.Mount) error {
	i := slices.IndexFunc(mounts, func(m mount.Mount) bool { return m.Target == hostsFilePath })
	if i < 0 || !tf.resolvers.holds(a.Task.ID, mounts[i].Source) {
		return nil
	}
	f, err := os.OpenFile(mounts[i].Source, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = f.Write(ownHostsLines(a.Task.Networks, cmp.Or(config.Hostname, id[:min(shortID, len(id))]), config.Domainname))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("write the file for %s: %w", hostsFilePath, err)
	}
	return nil
}

// ownHostsLines returns one /etc/hosts line for each IPv4 address of a container, with the full hostname
// followed by the short hostname.
func ownHostsLines(networks []api.Attachment, hostname, domain string) (text []byte) {
	names := hostname
	if domain != "" {
		names += "." + domain
	}
	if short, _, dotted := strings.Cut(names, "."); dotted {
		names += " " + short
	}
	for _, at := range networks {
		text = fmt.Appendf(text, "%s\t%s\n", at.Addr.Addr(), names)
	}
	return text
}

// holds reports whether the file at the given path is one of the files that this store manages for a task.
func (fs *fileStore) holds(taskID, name string) bool {
	dir, err := filepath.Abs(filepath.Join(fs.dir, taskID))
	return err == nil && fs.dir != "" && filepath.Dir(name) == dir
}

// splitHostname splits a container's hostname into the host and domain fields for the engine. The engine's
// DNS resolver answers queries for the host field, but never for the domain. A hostname that contains a dot
// could therefore shadow a host outside the swarm for containers of other stacks that use the engine's
// resolver (see usesClusterDNSDirectly), and for programs that query that resolver directly at 127.0.0.11. To prevent
// this, the hostname is split if the service is limited to a scope and is attached to a network outside its
// stack. Programs still get the full name from hostname -f and from the HOSTNAME variable, which is added to
// env.
func splitHostname(name string, env []string, s *api.NodeState, a *api.Assignment) (host, domain string, _ []string) {
	shared := slices.ContainsFunc(a.Task.Networks, func(at api.Attachment) bool {
		n := s.Networks[at.NetworkID]
		return n != nil && !n.Spec.Ingress && !a.Scope.Owns(n.Spec.Labels[api.StackLabel])
	})
	host, domain, dotted := strings.Cut(name, ".")
	if !shared || !dotted {
		return name, "", env
	}
	if !slices.ContainsFunc(env, func(e string) bool { return strings.HasPrefix(e, "HOSTNAME=") }) {
		env = append(slices.Clip(env), "HOSTNAME="+name)
	}
	return host, domain, env
}
