package compose

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"go.yaml.in/yaml/v4"
)

// Write generates a stack file from services as they exist in a cluster. It is the reverse of Load. The
// networks argument lists the networks of the cluster. Secrets and configs are only referenced, not defined.
//
// The generated file is loaded again and compared with the service specs, and each difference is noted in a
// comment in the file. This way no setting is lost silently, including fields that Docker adds in the future.
func Write(stack string, services []swarm.ServiceSpec, networks []network.Summary) ([]byte, error) {
	w := writer{stack: stack, networks: map[string]network.Summary{}, top: map[string]map[string]any{}}
	for _, n := range networks {
		w.networks[n.ID] = n
	}
	file, keys := map[string]any{}, map[string]swarm.ServiceSpec{}
	written := map[string]any{}
	for _, s := range services {
		key := w.own(s.Name)
		keys[key] = w.named(s)
		written[key] = w.service(key, keys[key])
	}
	file["services"] = written
	for section, objects := range w.top {
		file[section] = objects
	}
	root, err := node((&Project{}).escapeForYAML(file))
	if err != nil {
		return nil, err
	}
	arrange(root, topOrder)
	text, err := yaml.Marshal(root)
	if err != nil {
		return nil, err
	}
	notes, err := differenceComments(stack, text, keys)
	if err != nil {
		return nil, fmt.Errorf("the services cannot be written as a stack file: %w", err)
	}
	all := child(root, "services")
	for i := 0; i+1 < len(all.Content); i += 2 {
		key := all.Content[i]
		arrange(all.Content[i+1], serviceOrder)
		key.HeadComment = strings.Join(notes[key.Value], "\n")
	}
	out, err := yaml.Dump(root, yaml.WithIndent(2))
	return append([]byte(w.head(services)), out...), err
}

// head returns the comment lines at the top of the generated stack file.
func (w writer) head(services []swarm.ServiceSpec) string {
	text := "# Generated from the services as they are running now. The cluster does not store\n# the depends_on entries, " +
		"variables and comments of the original file.\n"
	for _, s := range services {
		if s.Labels[LabelNamespace] == "" {
			text += fmt.Sprintf("# %s does not belong to a stack: deploying this file creates another service.\n", oneLine(s.Name))
		}
	}
	return text
}

// differenceComments returns, for each service, YAML comments that describe what deploying the generated file would
// change in that service.
func differenceComments(stack string, text []byte, services map[string]swarm.ServiceSpec) (map[string][]string, error) {
	p, err := Load(context.Background(), Input{Name: stack, Files: []string{"-"}, Stdin: strings.NewReader(string(text)), Alone: true})
	if err != nil {
		return nil, err
	}
	back, err := p.Stack(stack)
	if err != nil {
		return nil, err
	}
	notes := map[string][]string{}
	for _, s := range back.Services {
		had := services[s.Key]
		for _, r := range s.Restrictions {
			s.Spec = r.Apply(s.Spec)
		}
		next := withDeployedValues(s.Spec, had)
		if now, before := next.TaskTemplate.ContainerSpec, had.TaskTemplate.ContainerSpec; !slices.Equal(now.Env, before.Env) &&
			slices.Equal(now.Env, slices.Sorted(slices.Values(before.Env))) {
			now.Env = before.Env
			notes[s.Key] = append(notes[s.Key], "# deploying this file changes the order of the environment variables, which replaces the tasks")
		}
		for _, d := range Differences(had, next) {
			text := fmt.Sprintf("%s is %s; deploying this file changes it to %s", d.Field, d.Old, d.New)
			switch {
			case d.Old == "":
				text = fmt.Sprintf("this file adds %s: %s", d.Field, d.New)
			case slices.Contains([]string{"", "0", "false"}, d.New):
				text = fmt.Sprintf("omitted from this file because Compose has no field for this setting: %s: %s", d.Field, d.Old)
			}
			notes[s.Key] = append(notes[s.Key], "# "+oneLine(text))
		}
	}
	return notes, nil
}

// withDeployedValues completes a service spec loaded from a file with the values that a deployment would keep from the
// current spec or would look up, such as the image digest.
func withDeployedValues(next, had swarm.ServiceSpec) swarm.ServiceSpec {
	next, _ = Keep(next, had)
	next.Name = had.Name
	box := *next.TaskTemplate.ContainerSpec
	next.TaskTemplate.ContainerSpec = &box
	if withoutDigest(box.Image) == withoutDigest(had.TaskTemplate.ContainerSpec.Image) {
		box.Image = had.TaskTemplate.ContainerSpec.Image
	}
	if p := next.TaskTemplate.Placement; p != nil && had.TaskTemplate.Placement != nil {
		placement := *p
		placement.Platforms = had.TaskTemplate.Placement.Platforms
		next.TaskTemplate.Placement = &placement
	}
	next.Labels = maps.Clone(next.Labels)
	// These labels have no effect on the service, and every deployment sets them.
	for _, label := range []string{LabelNamespace, LabelImage} {
		delete(next.Labels, label)
		if value, ok := had.Labels[label]; ok {
			next.Labels[label] = value
		}
	}
	if _, ok := had.TaskTemplate.ContainerSpec.Labels[LabelNamespace]; !ok {
		box.Labels = maps.Clone(box.Labels)
		delete(box.Labels, LabelNamespace)
	}
	return next
}

// oneLine escapes unprintable characters so that the text fits in a single YAML comment line. YAML treats
// several different characters as line breaks.
func oneLine(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		text = strconv.QuoteToGraphic(text)
		return text[1 : len(text)-1]
	}
	return text
}

// withoutDigest removes the digest from an image reference. A reference that has a digest but no tag is
// returned unchanged.
func withoutDigest(image string) string {
	name, _, pinned := strings.Cut(image, "@")
	if pinned && !strings.Contains(name[strings.LastIndexByte(name, '/')+1:], ":") {
		return image
	}
	return name
}

var (
	topOrder     = []string{"services", "networks", "volumes", "configs", "secrets"}
	serviceOrder = []string{"image", "entrypoint", "command", "environment", "ports", "volumes", "networks", "configs", "secrets", "healthcheck", "deploy"}
)

// arrange reorders the keys of a YAML mapping. The keys listed in order come first, in that order.
func arrange(n *yaml.Node, order []string) {
	var first, rest []*yaml.Node
	for _, key := range order {
		for i := 0; i+1 < len(n.Content); i += 2 {
			if n.Content[i].Value == key {
				first = append(first, n.Content[i], n.Content[i+1])
			}
		}
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if !slices.Contains(order, n.Content[i].Value) {
			rest = append(rest, n.Content[i], n.Content[i+1])
		}
	}
	n.Content = append(first, rest...)
}

// node converts a value to a YAML node. Short commands are written on one line, as in hand-written files.
func node(v any) (*yaml.Node, error) {
	var n yaml.Node
	text, err := yaml.Marshal(v)
	if err != nil {
		return nil, err
	}
	if err := yaml.Unmarshal(text, &n); err != nil {
		return nil, err
	}
	inline(&n)
	return n.Content[0], nil
}

func inline(n *yaml.Node) {
	for i, c := range n.Content {
		if i%2 == 1 && n.Kind == yaml.MappingNode && slices.Contains([]string{"command", "entrypoint", "test"}, n.Content[i-1].Value) {
			size := 0
			for _, word := range c.Content {
				size += len(word.Value) + 2
			}
			if size < 80 && !strings.Contains(fmt.Sprint(c.Content), "\n") {
				c.Style |= yaml.FlowStyle
			}
		}
		inline(c)
	}
}
