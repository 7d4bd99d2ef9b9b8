package compose

import (
	"maps"
	"slices"
	"strings"
)

// This file tells which volumes belong to a project.

// VolumeNames returns the names in the cluster of the volumes that the Compose files declare.
func (p *Project) VolumeNames(stack string) (own, external []string) {
	for _, key := range slices.Sorted(maps.Keys(p.model.Volumes)) {
		v := p.model.Volumes[key]
		name := v.Name
		switch {
		case name != "":
		case bool(v.External):
			name = key
		default:
			name = scope(stack, key)
		}
		if v.External {
			external = append(external, name)
		} else {
			own = append(own, name)
		}
	}
	return own, external
}

// IsImageVolume reports whether a volume with these labels stands for a VOLUME instruction of an image.
func IsImageVolume(labels map[string]string) bool { return labels[labelImageVolume] != "" }

// IsSlotVolume reports whether a mount's source is a template that gives this name to the volume of some slot. An
// anonymous volume also counts after it was renewed.
func IsSlotVolume(source, name string) bool {
	if name = withoutGeneration(name); name == source {
		return true
	}
	prefix, suffix, isTemplate := strings.Cut(source, everySlot)
	slot, hasPrefix := strings.CutPrefix(name, prefix)
	slot, hasSuffix := strings.CutSuffix(slot, suffix)
	return isTemplate && hasPrefix && hasSuffix && slot != "" && strings.Trim(slot, "0123456789") == ""
}
