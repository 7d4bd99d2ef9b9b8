// Package imagerefs finds and replaces the names of the images that a Dockerfile uses.
//
// It is no security check: a Dockerfile that it misreads only fails to build. Package task/builder/dockerfile checks the
// result for callers with limited permissions.
package imagerefs

import (
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"
)

// Options hold the settings of a build that decide which images its Dockerfile uses.
type Options struct {
	Args   map[string]string
	Target string
	// Contexts lists the names of additional contexts. As in BuildKit, such a name takes precedence over a stage.
	Contexts []string
}

// Key returns the same text for all spellings of an image name, such as app and docker.io/library/app:latest.
func Key(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return image
	}
	return reference.FamiliarString(reference.TagNameOnly(named))
}

// List returns the keys of the images and additional contexts that the target stage needs, sorted and without duplicates.
// It returns nothing for a Dockerfile that cannot be parsed, because the engine explains such errors.
func List(dockerfile string, o Options) (keys []string) {
	for _, u := range neededUses(dockerfile, o) {
		keys = append(keys, Key(u.name))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Replace returns a Dockerfile that uses other images. The keys of images are those that List returns. All instructions
// keep their line numbers, so that the engine's errors refer to the original file.
func Replace(dockerfile string, o Options, images map[string]string) string {
	if len(images) == 0 {
		return dockerfile
	}
	lines := strings.Split(dockerfile, "\n")
	for _, u := range neededUses(dockerfile, o) {
		image, isReplaced := images[Key(u.name)]
		if !isReplaced {
			continue
		}
		instruction := lines[u.node.StartLine-1 : min(u.node.EndLine, len(lines))]
		if u.flag == "" {
			replaceFrom(instruction, u, image)
		} else {
			replaceFlag(instruction, u, image)
		}
	}
	return strings.Join(lines, "\n")
}

// replaceFrom writes a FROM instruction with another image into the first of its lines, and empties the others.
func replaceFrom(lines []string, u use, image string) {
	words := slices.Concat([]string{u.node.Value}, u.node.Flags, []string{image}, arguments(u.node)[1:])
	clear(lines)
	lines[0] = strings.Join(words, " ")
}

// replaceFlag replaces the first --from or --mount=from= that names the image.
func replaceFlag(lines []string, u use, image string) {
	pattern := regexp.MustCompile(`\b(?i:from)=["']?(` + regexp.QuoteMeta(u.flag) + `)([\s,"'\\` + "`" + `]|$)`)
	for i, line := range lines {
		isComment := strings.HasPrefix(strings.TrimSpace(line), "#")
		if at := pattern.FindStringSubmatchIndex(line); at != nil && !isComment {
			lines[i] = line[:at[2]] + image + line[at[3]:]
			return
		}
	}
}
