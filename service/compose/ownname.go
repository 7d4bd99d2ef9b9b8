package compose

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// resolveOwnNames makes the names of a service resolve to the task itself, if the service uses them.
//
// With Docker Compose, a container's own name is its own IP address. In the cluster, the name is a virtual IP that
// forwards only to healthy tasks. A program could not listen on it, and a health check through it could never pass.
// The host name of a container resolves to its own address, but there is only one, and replicas must not share it.
// So any other name in the health check resolves to the loopback address.
func resolveOwnNames(key string, s *types.ServiceConfig) {
	if s.NetworkMode == "host" || s.NetworkMode == "none" || api.SharesOf(s.Deploy.Labels).Network {
		return
	}
	names := []string{key}
	for _, network := range slices.Sorted(maps.Keys(s.Networks)) {
		names = append(names, s.Networks[network].Aliases...)
	}
	checked := usedHosts(copied(s.HealthCheck).Test)
	used := usedHosts(slices.Concat(s.Entrypoint, s.Command, environ(s.Environment)))
	s.ExtraHosts = cloneMap(s.ExtraHosts)
	single := copied(s.Deploy.Replicas) <= 1 && copied(s.Scale) <= 1 && !strings.HasPrefix(s.Deploy.Mode, "global")
	for _, name := range names {
		switch host := strings.ToLower(name); {
		case s.Hostname == "" && s.Uts != "host" && single && (checked[host] || used[host]) && validName(name, maxName) == name:
			s.Hostname = name
		case checked[host] && name != s.Hostname && s.ExtraHosts[name] == nil:
			s.ExtraHosts[name] = []string{"127.0.0.1"}
		}
	}
}

// hostPatterns match a host name in a URL, after an option or variable for a host, and before a port.
var hostPatterns = []*regexp.Regexp{
	regexp.MustCompile(`(?://|@)([\w.-]+)`),
	regexp.MustCompile(`(?: -h ?|host[= ])([\w.-]+)`),
	regexp.MustCompile(`([\w.-]+):\d`),
}

// usedHosts returns the words of a command or of environment variables that may be host names, in lower case.
func usedHosts(words []string) map[string]bool {
	hosts, text := map[string]bool{}, strings.ToLower(strings.Join(words, " "))
	for _, pattern := range hostPatterns {
		for _, match := range pattern.FindAllStringSubmatch(text, -1) {
			hosts[match[1]] = true
		}
	}
	return hosts
}
