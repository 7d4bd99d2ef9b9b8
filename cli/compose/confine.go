package compose

import (
	"fmt"
	"net/url"
	pathpkg "path"

	"go.yaml.in/yaml/v4"
)

// confiner rewrites the files of an artifact, whose author must not get at the user's files. Input.Alone cannot do
// this, as the user's own override files are loaded together with them, and may name any file.
type confiner struct {
	artifact *Artifact
	source   *source // being rewritten
	// extended holds the documents of extended files, by name.
	extended map[string][]*yaml.Node
	// bases counts the services that were copied from them, entries and text what all files expand to.
	bases, entries, text int
}

// maxBases bounds the services that are copied from extended files. It also ends a circle of them.
const maxBases = 1000

func (c *confiner) errorAt(n *yaml.Node, text string, args ...any) error {
	return fmt.Errorf("%s: %s", Pos{c.source.name, n.Line}, fmt.Sprintf(text, args...))
}

func (c *confiner) file() (err error) {
	s := c.source
	for _, doc := range s.docs {
		if err := c.count(doc); err != nil {
			return err
		}
	}
	if s.docs, err = s.flattened(); err != nil {
		return err
	}
	for _, doc := range s.docs {
		for _, key := range []string{"include", "jobs"} {
			if n := child(doc, key); filled(n) {
				return c.errorAt(n, "%s is not supported in an artifact", key)
			}
		}
		for _, section := range []string{"secrets", "configs"} {
			for _, object := range keyed(child(doc, section)) {
				c.path(object, "file")
			}
		}
		services := child(doc, "services")
		for name, service := range keyed(services) {
			if err := c.service(name, service, services, ""); err != nil {
				return err
			}
		}
	}
	s.content, err = encode(s.docs...)
	return err
}

// count bounds all files together as they will be once their aliases are expanded.
func (c *confiner) count(n *yaml.Node) error {
	n = follow(n)
	c.entries++
	if c.text += len(n.Value) + len(n.Tag) + len(n.HeadComment) + len(n.LineComment) + len(n.FootComment); c.entries > maxNodes || c.text > maxExpanded {
		return fmt.Errorf("%s: more than %d entries or %d MiB once its aliases are followed", c.artifact.Name, maxNodes, maxExpanded>>20)
	}
	for _, inner := range n.Content {
		if err := c.count(inner); err != nil {
			return err
		}
	}
	return nil
}

// service confines a service. from names the extended file that it was copied from, if any.
func (c *confiner) service(name string, service, services *yaml.Node, from string) error {
	if n := child(service, "build"); n != nil {
		c.source.warnings = append(c.source.warnings, c.errorAt(n, "services.%s.build is ignored: an artifact has no files to build from", name).Error())
		setField(service, "build", nil)
	}
	for _, part := range append(listed(child(service, "pre_start")), service) {
		if n := child(part, "label_file"); filled(n) {
			return c.errorAt(n, "services.%s.label_file is not supported in an artifact: write its labels below labels", name)
		}
		for _, entry := range longEnvFiles(part, "") { // artifacts are Compose's, and so is the way to read these files
			c.path(entry, "path")
		}
	}
	extends := child(service, "extends")
	if extends == nil {
		return nil
	}
	other := extends
	if extends.Kind == yaml.MappingNode {
		other = child(extends, "service")
	}
	if file := child(extends, "file"); file != nil {
		from = pathpkg.Clean(file.Value)
	}
	if from == "" {
		return nil
	}
	if !filled(other) {
		return c.errorAt(extends, "services.%s.extends names no service", name)
	}
	// The library would read the file from the disk, so its service is copied into this one.
	base, err := c.base(from, other.Value, extends.Line)
	if err != nil {
		return c.errorAt(extends, "services.%s.extends: %v", name, err)
	}
	copyName := fmt.Sprintf("extended-%d", c.bases)
	if child(services, copyName) != nil {
		return c.errorAt(extends, "the name %s is reserved in an artifact: rename the service", copyName)
	}
	setField(services, copyName, base)
	setField(service, "extends", mappingNode("service", textNode(copyName, extends.Line)))
	c.source.bases = append(c.source.bases, copyName)
	return c.service(name, base, services, from)
}

// base returns a copy of a service in an extended file, all of it at one line.
func (c *confiner) base(file, service string, line int) (*yaml.Node, error) {
	if c.bases++; c.bases > maxBases {
		return nil, fmt.Errorf("services extend each other in a circle, or more than %d times", maxBases)
	}
	if _, read := c.extended[file]; !read {
		data, err := c.artifact.file(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		s, err := parse(file, data)
		if err != nil {
			return nil, err
		}
		c.extended[file] = s.docs
	}
	for _, doc := range c.extended[file] {
		if n := child(child(doc, "services"), service); n != nil {
			if err := c.count(n); err != nil {
				return nil, err
			}
			base, err := flatten(n)
			if err == nil {
				moveTo(base, line)
			}
			return base, err
		}
	}
	return nil, fmt.Errorf("%s has no service %s", file, service)
}

func moveTo(n *yaml.Node, line int) {
	n.Line = line
	for _, c := range n.Content {
		moveTo(c, line)
	}
}

// dropBases removes the services that were only added for others to extend.
func (p *Project) dropBases(sources []*source) {
	for _, s := range sources {
		for _, name := range s.bases {
			delete(p.model.Services, name)
			delete(p.model.DisabledServices, name)
		}
	}
}

// path makes a field name a file of the artifact, whatever it named. A missing file is an error only when it is read,
// as an override file may still replace it.
func (c *confiner) path(parent *yaml.Node, key string) {
	if n := child(parent, key); filled(n) {
		setField(parent, key, textNode(packedDir+"/"+url.QueryEscape(c.artifact.Name+" "+pathpkg.Clean(n.Value)), n.Line))
	}
}
