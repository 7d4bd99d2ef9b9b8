package serviceapi

import (
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// ResolveContainerName returns the service or the slot, such as shop_web.1, whose container has a name under Docker Compose:
// its container_name, or PROJECT-SERVICE-NUMBER. It returns the name itself if that is a service's name, or no
// container's name.
func ResolveContainerName(v *store.View, name string) (string, error) {
	if _, isService := v.Services.One(store.ByName, name); isService || name == "" {
		return name, nil
	}
	prefix, number, _ := strings.CutLast(name, "-")
	_, notNumber := strconv.ParseUint(number, 10, 32)
	var found []string
	for s := range v.Services.All() {
		labels := s.Spec.Labels
		stack := labels[api.StackLabel]
		switch key, isInStack := strings.CutPrefix(s.Spec.Name, stack+"_"); {
		case labels[api.ContainerNameLabel] == name && labels[api.CanaryOfLabel] == "" && !v.Stack(stack).IsPreview():
			found = append(found, s.Spec.Name)
		case notNumber != nil || !isInStack || prefix != stack+"-"+key:
		case s.Spec.Mode.Replicated != nil:
			found = append(found, s.Spec.Name+"."+number)
		case number == "1": // The tasks of jobs and global services are not numbered from 1.
			found = append(found, s.Spec.Name)
		}
	}
	switch len(found) {
	case 0:
		return name, nil
	case 1:
		return found[0], nil
	}
	slices.Sort(found)
	return name, control.Invalid("container name %s is ambiguous: name one of %s", name, strings.Join(found, ", "))
}
