package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Packed is an artifact that is ready to be published.
type Packed struct {
	Artifact
	Warnings []string
	// Images holds the images by service. It lacks those that depend on variables, whose services are in Unpinned.
	Images   map[string]string
	Unpinned []string
}

// example stands in for a required variable: it is a number, a tag and a name.
const example = "1"

// check loads the artifact as its users will, with all profiles.
func (p *Packed) check(ctx context.Context, given Input) error {
	env, err := environment(given, given.disk())
	if err != nil {
		return err
	}
	in := Input{
		Files: []string{p.Name}, Artifacts: map[string]*Artifact{p.Name: &p.Artifact}, Dir: given.Dir,
		Env: env, Set: given.Set, Profiles: []string{"*"}, Keys: given.Keys, Decrypted: given.Decrypted, Remote: true,
	}
	if err := p.noteImages(); err != nil {
		return err
	}
	variables, err := Variables(in)
	if err != nil {
		return err
	}
	var guessed []string
	for _, v := range variables {
		if _, set := env[v.Name]; !set && (v.Required || v.Default == "" && v.Alternate == "") {
			env[v.Name], guessed = example, append(guessed, v.Name)
		}
	}
	project, err := Load(ctx, in)
	if err == nil {
		var stack *Stack
		if stack, err = project.Stack("stack"); err == nil {
			p.Warnings, err = project.Warnings, stack.Refused()
		}
	}
	if err != nil && len(guessed) > 0 {
		err = fmt.Errorf("%w\nthe stack was checked with %s for %s: if that is the cause, give an example with --set, which is not published", err, example, strings.Join(guessed, ", "))
	}
	return err
}

// noteImages finds the image of each service as it is written, and refuses services that only have a build.
func (p *Packed) noteImages() (wrong error) {
	sources, err := p.sources()
	if err != nil {
		return err
	}
	images := map[string]string{}
	for _, s := range sources {
		for _, doc := range s.docs {
			services := child(doc, "services")
			for name, service := range keyed(services) {
				switch {
				case service.Tag == "!reset":
					delete(images, name)
				case !slices.Contains(s.bases, name):
					images[name] = cmp.Or(writtenImage(services, service), images[name])
				}
			}
		}
	}
	p.Images = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(images)) {
		switch image := images[name]; {
		case image == "":
			wrong = errors.Join(wrong, fmt.Errorf("services.%s has no image, and an artifact has no files to build one from: push the image, and name it with image", name))
		case strings.Contains(image, "$"):
			p.Unpinned = append(p.Unpinned, name)
		default:
			p.Images[name] = image
		}
	}
	return wrong
}

// writtenImage returns the image of a service, or of the one in the same file that it extends.
func writtenImage(services, service *yaml.Node) string {
	for range services.Content { // ends a circle
		if image := child(service, "image"); filled(image) {
			return image.Value
		}
		extends := child(service, "extends")
		if extends == nil {
			break
		}
		service = child(services, cmp.Or(child(extends, "service"), extends).Value)
	}
	return ""
}

// Pin adds the override file with which Compose replaces images by their digests.
func (p *Packed) Pin(images map[string]string) error {
	services := &yaml.Node{Kind: yaml.MappingNode}
	for _, name := range slices.Sorted(maps.Keys(images)) {
		setField(services, name, mappingNode("image", textNode(images[name], 0)))
	}
	data, err := encode(mappingNode("services", services))
	p.Layers = append(p.Layers, Layer{StackFile, "image-digests.yaml", data})
	return err
}
