package compose

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The checks in this file find settings in Compose files that every cluster would reject. They report the
// line number, and run before any object is created.

// overlayOptions are the driver options that overlay networks support.
var overlayOptions = []string{"com.docker.network.driver.mtu", api.OptionEncrypted}

// nodeDrivers are the Docker Engine network drivers that can be used for networks with scope swarm.
var nodeDrivers = []string{"bridge", "macvlan", "ipvlan"}

// warnOptions warns about driver options that overlay networks ignore. Docker Swarm ignores these options too.
func (c converter) warnOptions(path string, options map[string]string) {
	for _, option := range slices.Sorted(maps.Keys(options)) {
		if !slices.Contains(overlayOptions, option) && option != hostBindingOption {
			c.warn(path+".driver_opts."+option, "ignored: overlay networks do not support this driver option")
		}
	}
}

// refusals collects validation errors together with their positions in the Compose files.
type refusals struct {
	converter
	list []error
}

func (r *refusals) add(path, text string, args ...any) {
	r.list = append(r.list, r.checker.errorAt(path, text, args...))
}

// refusals checks a converted stack. declared has all secrets of the files, because under Compose's semantics the model
// keeps only the secrets that a service lists.
func (c converter) refusals(s *Stack, declared types.Secrets) []error {
	r := refusals{converter: c}
	for _, key := range slices.Sorted(maps.Keys(c.model.Networks)) {
		used := slices.ContainsFunc(s.Networks, func(n Network) bool { return n.Name == c.networkName(key) })
		n := c.model.Networks[key]
		switch {
		case !used || n.Driver == "" || n.Driver == "overlay":
		case slices.Contains(nodeDrivers, n.Driver):
			hint := ""
			if n.Driver == "bridge" {
				hint = `; "shoal up" converts it to an overlay network`
			}
			r.add("networks."+key+".driver", "network driver %s works on a single node only: use overlay, or omit the driver; "+
				"or create the network beforehand with \"shoal network create --scope swarm -d %[1]s NAME\", and declare it as external%s", n.Driver, hint)
		default:
			r.add("networks."+key+".driver", "network driver %s is not supported for the networks of a stack: use overlay, or omit the driver", n.Driver)
		}
	}
	for _, service := range s.Services {
		r.service("services."+service.Key, service.Spec)
		if c.semantics == ComposeSemantics { // Stack files could have such text before it had a meaning, and get a warning.
			r.unlistedSecrets(service, declared)
		}
		r.secretVariables(service, s.Secrets)
	}
	return r.list
}

// service checks the values of a service that otherwise only the cluster validates. It also checks that the
// host network is not combined with other networks or published ports.
func (r *refusals) service(path string, s swarm.ServiceSpec) {
	oneOf := func(field, value string, known ...string) {
		if value != "" && !slices.Contains(known, value) {
			r.add(path+field, "unknown value %q: must be %s", value, api.OrList(known...))
		}
	}
	if image := s.TaskTemplate.ContainerSpec.Image; image != "" {
		if _, err := reference.ParseAnyReference(image); err != nil {
			r.add(path+".image", "%q is not a valid image reference: %v", image, err)
		}
	}
	if p := s.TaskTemplate.RestartPolicy; p != nil {
		oneOf(".deploy.restart_policy.condition", string(p.Condition), "any", "on-failure", "none")
	}
	if u := s.UpdateConfig; u != nil {
		oneOf(".deploy.update_config.failure_action", u.FailureAction, "pause", "continue", "rollback")
		oneOf(".deploy.update_config.order", u.Order, "stop-first", "start-first")
	}
	if u := s.RollbackConfig; u != nil {
		oneOf(".deploy.rollback_config.failure_action", u.FailureAction, "pause", "continue")
		oneOf(".deploy.rollback_config.order", u.Order, "stop-first", "start-first")
	}
	oneOf(".deploy.endpoint_mode", strings.ToLower(string(s.EndpointSpec.Mode)), "vip", "dnsrr")
	onHost := slices.ContainsFunc(s.TaskTemplate.Networks, func(n swarm.NetworkAttachmentConfig) bool { return n.Target == "host" })
	if onHost && len(s.TaskTemplate.Networks) > 1 {
		r.add(path+".networks", "network host cannot be combined with other networks")
	}
	if onHost && len(s.EndpointSpec.Ports) > 0 {
		r.add(path+".ports", "ports cannot be published with network host: the tasks already listen directly on the ports of their nodes")
	}
}
