package buildcontext

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// BaseImages returns one image for each registry that a Dockerfile uses, so that the node that builds
// receives credentials only for those registries. If a variable hides the name of a build stage, the name may
// be mistaken for a Docker Hub image.
func BaseImages(dockerfile string, args map[string]string) []string {
	defaults, stages, byHost := map[string]string{}, map[string]bool{"scratch": true}, map[string]string{}
	expand := func(text string) string {
		return os.Expand(strings.Trim(text, `"'`), func(name string) string {
			name, otherwise, _ := strings.Cut(name, ":-")
			return cmp.Or(args[name], defaults[name], otherwise)
		})
	}
	add := func(image string) {
		image = expand(image)
		if host := api.ImageHost(image); host != "" && !stages[strings.ToLower(image)] && strings.Trim(image, "0123456789") != "" {
			byHost[host] = image
		}
	}
	for line := range strings.Lines(strings.NewReplacer("\\\r\n", " ", "\\\n", " ").Replace(dockerfile)) {
		if comment, ok := strings.CutPrefix(strings.TrimSpace(line), "#"); ok {
			if key, value, _ := strings.Cut(comment, "="); strings.EqualFold(strings.TrimSpace(key), "syntax") {
				add(strings.TrimSpace(value))
			}
			continue
		}
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		instruction, words := strings.ToUpper(words[0]), words[1:]
		for ; len(words) > 0 && strings.HasPrefix(words[0], "--"); words = words[1:] {
			for option := range strings.SplitSeq(strings.TrimPrefix(words[0][2:], "mount="), ",") {
				if image, ok := strings.CutPrefix(option, "from="); ok {
					add(image)
				}
			}
		}
		switch {
		case instruction == "ARG":
			for _, word := range words {
				if name, value, ok := strings.Cut(word, "="); ok {
					defaults[name] = expand(value)
				}
			}
		case instruction == "FROM" && len(words) > 0:
			if add(words[0]); len(words) == 3 {
				stages[strings.ToLower(words[2])] = true
			}
		}
	}
	return slices.Sorted(maps.Values(byHost))
}
