package compose

import (
	"fmt"
	pathpkg "path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// This file checks Compose values whose problems compose-go hides or reports unclearly.

// addValueFinding records a problem with a value in a Compose file, together with the value's line number.
func (c *checker) addValueFinding(s *source, n *yaml.Node, path string, support Support, text string, args ...any) {
	c.findings = append(c.findings, finding{pos: Pos{s.name, n.Line}, path: path, support: support, says: fmt.Sprintf(text, args...)})
}

// pairs lists the Compose fields that can be written either as a mapping or as a list of key-value strings.
// It maps each field to the separator between key and value.
var pairs = map[string]string{
	"services.*.environment": "=", "services.*.labels": "=", "services.*.deploy.labels": "=", "services.*.sysctls": "=",
	"services.*.extra_hosts": ":", "networks.*.labels": "=", "volumes.*.labels": "=", "secrets.*.labels": "=", "configs.*.labels": "=",
}

// keys reports duplicate keys in a mapping.
func (c *checker) keys(s *source, n *yaml.Node, path string) {
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if first, twice := lines[key.Value]; twice && !isMergeKey(key) {
			of := path
			if of == "" {
				of = "the file"
			}
			c.addValueFinding(s, key, "", Refused, "%s has the key %q twice, first on line %d", of, key.Value, first)
		}
		lines[key.Value] = key.Line
	}
}

// entries checks each item of a list in a Compose file.
func (c *checker) entries(s *source, list *yaml.Node, path, pattern string) {
	targets := map[string]int{}
	for i, child := range list.Content {
		n, at := follow(child), path+"["+strconv.Itoa(i)+"]"
		text := c.text(n.Value)
		between, isPair := pairs[pattern]
		switch {
		case isPair && n.Kind == yaml.MappingNode && len(n.Content) >= 2:
			c.addValueFinding(s, child, at, Refused, "a list item cannot be a mapping here: write %q, or remove the dashes to turn the list "+
				"into a mapping", n.Content[0].Value+between+follow(n.Content[1]).Value)
		case n.Kind == yaml.ScalarNode && text == "" && slices.Contains(setFields, pattern):
			c.addValueFinding(s, child, at, Warned, "the list entry is empty and is ignored")
		case pattern == "services.*.ports" && n.Kind == yaml.ScalarNode:
			c.port(s, child, at, text)
		case pattern == "services.*.environment":
			c.variable(s, child, at, text)
		case pattern == "services.*.labels":
			name, _, _ := strings.Cut(text, "=")
			c.label(s, child, at, name)
		case pattern == "services.*.volumes":
			if n.Kind == yaml.ScalarNode && text != n.Value && slices.Contains(strings.Split(text, ":"), "") && text != "" {
				c.addValueFinding(s, child, at, Refused, "%q has an empty part, because a variable in it is not set or is empty", n.Value)
			}
			m := c.mount(n, strings.TrimSuffix(path, ".volumes"), at)
			clean := pathpkg.Clean(m.target)
			switch first, twice := targets[clean]; {
			case !twice || m.target == "":
			case c.semantics == ComposeSemantics:
				c.addValueFinding(s, child, at, Warned, "this mount replaces the mount with the same target %s on line %d", clean, first)
			default:
				c.addValueFinding(s, child, at, Refused, "another mount already uses the target %s, on line %d", clean, first)
			}
			targets[clean] = child.Line
		}
	}
}

func (c *checker) port(s *source, n *yaml.Node, path, text string) {
	if _, err := types.ParsePortConfig(text); err == nil || text == "" {
		return
	} else if i := strings.LastIndex(text, ":"); i >= 0 && slices.Contains([]string{"tcp", "udp", "sctp"}, text[i+1:]) {
		c.addValueFinding(s, n, path, Refused, "invalid port %q: put a slash before the protocol, as in %s/%s", text, text[:i], text[i+1:])
	} else {
		c.addValueFinding(s, n, path, Refused, "%q: %v", text, PortError(err))
	}
}

// PortError adds the range of valid port numbers to an error about a port in the short syntax.
func PortError(err error) error {
	if text := err.Error(); strings.Contains(text, "invalid hostPort: ") || strings.Contains(text, "invalid containerPort: ") {
		return fmt.Errorf("%w: a port must be a number from 1 to 65535, or a range such as 8000-8010", err)
	}
	return err
}

func (c *checker) variable(s *source, n *yaml.Node, path, text string) {
	if name, _, _ := strings.Cut(text, "="); strings.TrimSpace(name) != name {
		c.addValueFinding(s, n, path, Warned, "the spaces around the name become part of the variable name %q: remove them", name)
	}
}

func (c *checker) label(s *source, n *yaml.Node, path, name string) {
	if strings.HasPrefix(name, api.SettingPrefix) && c.semantics == SwarmSemantics {
		c.addValueFinding(s, n, path, Warned, "the label %s configures the service and has no effect on a container: move it to deploy.labels, "+
			`or deploy with "shoal up"`, name)
	}
}

// mode warns about a decimal file mode that was probably meant to be octal. For example, decimal 400 is octal 0620.
func (c *checker) mode(s *source, n *yaml.Node, path string) {
	text := c.text(n.Value)
	if len(text) != 3 || n.Tag != "!!int" {
		return
	}
	before := '7'
	for _, digit := range text {
		if !strings.ContainsRune("04567", digit) || (digit-'0')&^(before-'0') != 0 {
			return
		}
		before = digit
	}
	decimal, _ := strconv.Atoi(text)
	c.addValueFinding(s, n, path, Warned, "%s is read as a decimal number, which is the file mode %#o: write 0%s if you meant an octal mode", text, decimal, text)
}

// mount records the details of a mount that are in the Compose file but that compose-go does not report.
func (c *checker) mount(n *yaml.Node, service, where string) writtenMount {
	m := writtenMount{where: where}
	if n.Kind == yaml.ScalarNode {
		if v, err := format.ParseVolume(c.text(n.Value)); err == nil {
			m.target = v.Target
		}
	} else if target := child(n, "target"); target != nil {
		m.target, m.bind = c.text(target.Value), child(n, "bind") != nil
	}
	c.mounts[service+" "+pathpkg.Clean(m.target)] = m
	return m
}
