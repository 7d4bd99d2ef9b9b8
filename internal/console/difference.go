package console

import (
	"regexp"
	"slices"
	"strings"

	"shoal/service/compose"
)

// difference is a human-readable change to a service: the field name, the old value and the new value.
type difference struct{ Field, Old, New string }

var (
	// fieldPathNoise matches the parts of a field path that are hidden from users: uninformative prefixes and list indexes.
	fieldPathNoise = regexp.MustCompile(`^(TaskTemplate\.(ContainerSpec\.)?|Mode\.Replicated\.|EndpointSpec\.)|\[\d+\]`)
	// listEntry matches the path of a field inside a list entry, such as Mounts[0].Source.
	listEntry = regexp.MustCompile(`^(.*\])\.(.*)$`)
	digest    = regexp.MustCompile(`@[a-z0-9+]+:[0-9a-f]{64}`)
)

// identifyingFields lists the fields that identify a list entry. When a whole entry is added or removed, its other
// fields are not shown.
var identifyingFields = []string{"SecretName", "ConfigName", "Source", "Target", "PublishedPort", "TargetPort", "Name", "Spread.SpreadDescriptor"}

// readableDifferences converts the differences in a deployment plan to a short, readable form. A list entry that is added
// or removed as a whole takes one line.
func readableDifferences(list []string) (out []difference) {
	whole := map[string]int{} // This maps each added or removed list entry to its output line.
	for _, text := range list {
		sign, rest, _ := strings.Cut(text, " ")
		field, value, _ := strings.Cut(rest, ": ")
		if field == "Labels."+compose.LabelImage { // This label only repeats the change of the image.
			continue
		}
		value = digest.ReplaceAllString(value, "")
		d := difference{Field: fieldPathNoise.ReplaceAllString(field, "")}
		switch sign {
		case "+":
			d.New = value
		case "-":
			d.Old = value
		default:
			d.Old, d.New, _ = strings.Cut(value, " > ")
		}
		if of := listEntry.FindStringSubmatch(field); of != nil && sign != "~" {
			if !slices.Contains(identifyingFields, of[2]) {
				continue
			}
			d.Field = fieldPathNoise.ReplaceAllString(of[1], "")
			if i, ok := whole[sign+of[1]]; ok {
				out[i].Old, out[i].New = joinedBy(out[i].Old, d.Old), joinedBy(out[i].New, d.New)
				continue
			}
			whole[sign+of[1]] = len(out)
		}
		out = append(out, d)
	}
	return out
}

func joinedBy(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + " " + b
}
