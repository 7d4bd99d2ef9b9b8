package compose

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"
	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// docker stack deploy ignores some values that confine a container. Under SwarmSemantics, the conversion lists them beside
// the spec, because only the leader knows whether a service already runs without them.

const (
	networkModeField = "network_mode"
	securityOptField = "security_opt"
)

// Restriction is a value of network_mode or security_opt that confines the containers of a service.
type Restriction struct {
	Field, Value string
	// Obstacle says why the restriction cannot be applied, and what to do. It is empty if Apply works.
	Obstacle string `json:",omitempty"`
}

func (r Restriction) String() string { return r.Field + ": " + r.Value }

// Apply returns a spec with the restriction, which must have no Obstacle.
func (r Restriction) Apply(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if r.Field == networkModeField {
		spec.Labels = cloneMap(spec.Labels)
		spec.Labels[api.NetworkModeLabel] = "none"
		spec.TaskTemplate.Networks = nil
		return spec
	}
	box := *spec.TaskTemplate.ContainerSpec
	box.Privileges = new(copied(box.Privileges))
	box.Privileges.NoNewPrivileges = true
	spec.TaskTemplate.ContainerSpec = &box
	return spec
}

// IsIn reports whether a spec has the restriction.
func (r Restriction) IsIn(spec swarm.ServiceSpec) bool {
	if r.Field == networkModeField {
		return spec.Labels[api.NetworkModeLabel] != ""
	}
	name, _ := cutOption(r.Value)
	return name == "no-new-privileges" && copied(copied(spec.TaskTemplate.ContainerSpec).Privileges).NoNewPrivileges
}

// restrictionOf returns false for a value that does not confine a container, so that it is safe to ignore.
func restrictionOf(field, value string) (Restriction, bool) {
	r := Restriction{Field: field, Value: value}
	if field == networkModeField {
		if value != "none" {
			r.Obstacle = "replace it with networks, or with service:NAME for a service of this stack"
		}
		return r, !slices.Contains([]string{"", "host", "bridge", "default"}, value) && !strings.HasPrefix(value, servicePrefix)
	}
	switch name, setting := cutOption(value); name {
	case "no-new-privileges":
		isOn, err := parse.Bool(cmp.Or(setting, "true"))
		if err != nil {
			r.Obstacle = "write no-new-privileges:true"
		}
		return r, isOn || err != nil
	case "seccomp", "apparmor":
		r.Obstacle = "stack files cannot have their own profiles, so remove the option to use the engine's default profile"
		return r, !slices.Contains([]string{"unconfined", "builtin", "docker-default"}, setting)
	}
	return r, false
}

// cutOption splits an entry of security_opt. Docker accepts both "=" and ":" after the name of an option.
func cutOption(option string) (name, value string) {
	if i := strings.IndexAny(option, "=:"); i >= 0 {
		return option[:i], option[i+1:]
	}
	return option, ""
}

// hasOnlyRestrictions reports whether the plan says what becomes of each value of a field, so that it needs no warning.
func (c *checker) hasOnlyRestrictions(pattern string, value *yaml.Node) bool {
	field := strings.TrimPrefix(pattern, "services.*.")
	isIgnored := func(text string) bool {
		_, confines := restrictionOf(field, c.text(text))
		return !confines
	}
	return (field == networkModeField || field == securityOptField) && !slices.ContainsFunc(scalarsOf(value), isIgnored)
}

// scalarsOf returns the texts of a scalar or a list, which may be nil.
func scalarsOf(n *yaml.Node) (texts []string) {
	if n == nil {
		return nil
	}
	if n = follow(n); n.Kind == yaml.ScalarNode {
		return []string{n.Value}
	}
	for _, entry := range n.Content {
		texts = append(texts, follow(entry).Value)
	}
	return texts
}

// noteRestrictions sets the Restrictions of a converted service.
func noteRestrictions(out *Service, s types.ServiceConfig) {
	if out.Spec.Labels[api.NetworkModeLabel] == "none" && len(s.Networks) == 0 {
		out.Spec.TaskTemplate.Networks = nil // The label in deploy.labels is the user's request to apply it now.
	}
	if r, confines := restrictionOf(networkModeField, s.NetworkMode); confines {
		hasPorts := len(copied(out.Spec.EndpointSpec).Ports) > 0
		hasRoutes := api.OnIngress(out.Spec.Labels) || api.ForTraefik(out.Spec.Labels)
		if r.Obstacle == "" && (len(s.Networks) > 0 || hasPorts || hasRoutes) {
			r.Obstacle = "the service also has networks, ports or routes, so remove either those or network_mode"
		}
		out.Restrictions = append(out.Restrictions, r)
	}
	for _, option := range s.SecurityOpt {
		if r, confines := restrictionOf(securityOptField, option); confines {
			out.Restrictions = append(out.Restrictions, r)
		}
	}
}

// EarlierFiles holds the Compose files of a stack's last deployment. It is empty if the cluster has no record of them.
type EarlierFiles struct{ services []*yaml.Node }

// EarlierFilesOf reads the Compose files in the sources of a deployment, which may be nil.
func EarlierFilesOf(sources *api.ComposeSources) (files EarlierFiles) {
	texts := copied(sources).Texts
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		file, err := parseYAML(name, []byte(texts[name].Reveal()))
		if err != nil {
			continue // The sources also have files of labels and variables.
		}
		for _, doc := range file.docs {
			if services := child(doc, "services"); services != nil {
				files.services = append(files.services, services)
			}
		}
	}
	return files
}

// MayHave reports whether the files may have given a restriction to a service. It does not follow variables or extends, and
// says true when in doubt.
func (f EarlierFiles) MayHave(key string, r Restriction) bool {
	mayBeValue := func(text string) bool { return text == r.Value || strings.Contains(text, "$") }
	isDefined := false
	for _, services := range f.services {
		service := child(services, key)
		isDefined = isDefined || service != nil
		if child(service, "extends") != nil || slices.ContainsFunc(scalarsOf(child(service, r.Field)), mayBeValue) {
			return true
		}
	}
	return !isDefined
}

// IsIgnoredHealthTest reports whether Docker Engine runs no health check for a test, although the test names a command.
func IsIgnoredHealthTest(test []string) bool {
	return len(test) > 0 && !slices.Contains([]string{"CMD", "CMD-SHELL", "NONE"}, test[0])
}
