package dockerfile

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/buildkit/frontend/dockerfile/parser"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// imageID matches strings that an engine may interpret as an image ID, which could refer to any image on that engine.
var imageID = lazyregexp.New(`^(sha256:)?[0-9a-f]+$`)

// checkReference runs checkName and also requires the text to be a valid image reference.
func checkReference(image string, stacks []string) error {
	if err := checkName(image, stacks); err != nil {
		return err
	}
	if _, err := reference.ParseNormalizedNamed(image); err != nil {
		return fmt.Errorf("%q is neither a stage nor an image: %w", image, err)
	}
	return nil
}

// checkName returns an error if an image was built for a stack that is not in stacks. An empty list allows
// all stacks.
func checkName(image string, stacks []string) error {
	if len(stacks) == 0 {
		return nil
	}
	if imageID().MatchString(image) {
		return fmt.Errorf("%s could be the ID of another stack's image: use the name of an image or a stage", image)
	}
	repository, _ := api.SplitImage(image)
	isOwn := func(stack string) bool { return path.Dir(repository) == path.Dir(api.BuildRepository(stack, "")) }
	if api.IsBuilt(repository) && !slices.ContainsFunc(stacks, isOwn) {
		return fmt.Errorf("image %s was built for another stack: use one of stack %s, or an image from a registry", image, strings.Join(stacks, ", "))
	}
	return nil
}

// officialFrontends lists the BuildKit frontends that interpret a Dockerfile in the same way as this package.
// Any other frontend is an arbitrary program that can make the engine fetch from any address.
var officialFrontends = []string{"docker/dockerfile", "docker/dockerfile-upstream"}

// frontends returns the BuildKit frontend images that a build request selects to interpret its Dockerfile.
func frontends(r *api.BuildRequest) (images []string) {
	if image, _, _, ok := parser.DetectSyntax([]byte(r.Dockerfile)); ok {
		images = append(images, image)
	}
	if value, ok := r.Args["BUILDKIT_SYNTAX"]; ok {
		image, _, _ := strings.Cut(strings.TrimSpace(value), " ")
		images = append(images, image)
	}
	return images
}

// checkedDirectives validates the parser directives of a Dockerfile and returns the directives to include in
// the rewritten Dockerfile.
func checkedDirectives(r *api.BuildRequest) (lines []string, err error) {
	for _, image := range frontends(r) {
		if repository, _ := api.SplitImage(image); !slices.Contains(officialFrontends, repository) {
			return nil, uncheckableFeatureError(fmt.Sprintf("the frontend %q (# syntax or BUILDKIT_SYNTAX)", image), "use docker/dockerfile")
		}
	}
	text := []byte(r.Dockerfile)
	if escape, _, _, ok := parser.ParseDirective("escape", text); ok && escape != `\` {
		// engines differ in where a custom escape character applies
		return nil, uncheckableFeatureError("# escape="+escape, "remove the directive and use backslashes")
	}
	if image, _, _, ok := parser.DetectSyntax(text); ok {
		lines = append(lines, "# syntax="+image)
	}
	if _, rules, _, ok := parser.ParseDirective("check", text); ok {
		lines = append(lines, "# check="+skipRewrittenRules(rules))
	}
	return lines, nil
}
