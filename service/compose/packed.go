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

// Packed is an OCI artifact with Compose files that is ready to be published.
type Packed struct {
	Artifact
	Warnings []string
	// Images maps service names to images. A service whose image depends on variables is listed in Unpinned instead.
	Images   map[string]string
	Unpinned []string
}

// example is the placeholder value for a required variable while an artifact is checked. It is valid as a
// number, as an image tag and as a name.
const example = "1"

// check validates the artifact by loading it the way its users will, with all profiles enabled.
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
		err = fmt.Errorf("%w\nthe stack was checked with the placeholder value %s for %s: "+
			"if the placeholder caused this error, give an example value with --set (the value is not published)", err, example, strings.Join(guessed, ", "))
	}
	return err
}

// noteImages records the image of each service as it is written in the Compose files. It returns an error for
// services that have no image, such as those with only a build section.
func (p *Packed) noteImages() (wrong error) {
	sources, err := p.sources()
	if err != nil {
		return err
	}
	images := map[string]string{}
	for _, s := range sources {
		for _, doc := range s.docs {
			services := child(doc, "services")
			for name, service := range mappingEntries(services) {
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
			wrong = errors.Join(wrong, fmt.Errorf("services.%s has no image, and an OCI artifact contains no files to build "+
				"from: push the image to a registry, and set the service's image field", name))
		case strings.Contains(image, "$"):
			p.Unpinned = append(p.Unpinned, name)
		default:
			p.Images[name] = image
		}
	}
	return wrong
}

// writtenImage returns the image of a service. If the service has no image, it returns the image that the
// service inherits through extends within the same file.
func writtenImage(services, service *yaml.Node) string {
	for range services.Content { // The number of iterations is limited so that circular extends cannot loop forever.
		if image := child(service, "image"); hasYAMLValue(image) {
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

// Pin adds an override file to the artifact, which Docker Compose uses to pin the images to their digests.
func (p *Packed) Pin(images map[string]string) error {
	services := &yaml.Node{Kind: yaml.MappingNode}
	for _, name := range slices.Sorted(maps.Keys(images)) {
		setField(services, name, mappingNode("image", textNode(images[name], 0)))
	}
	data, err := encode(mappingNode("services", services))
	p.Layers = append(p.Layers, Layer{StackFile, "image-digests.yaml", data})
	return err
}
