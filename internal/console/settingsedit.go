package console

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// specEdit applies a form to the spec of a service. It returns the equivalent flags of "service update".
type specEdit func(form url.Values, spec *swarm.ServiceSpec) (flags []string, err error)

func editImage(form url.Values, spec *swarm.ServiceSpec) ([]string, error) {
	image := strings.TrimSpace(form.Get("image"))
	if _, err := reference.ParseAnyReference(image); err != nil {
		return nil, invalidField("image", image, err.Error())
	}
	spec.TaskTemplate.ContainerSpec.Image = image
	return []string{"--image", image}, nil
}

func editReplicas(form url.Values, spec *swarm.ServiceSpec) ([]string, error) {
	n, err := wholeNumber(form, "replicas")
	if err != nil {
		return nil, err
	}
	return []string{"--replicas", form.Get("replicas")}, manage.SetReplicas(&spec.Mode, n)
}

// editLabels sets labels to the form fields of the same names. An empty field removes its label. The managers
// validate the values.
func editLabels(form url.Values, spec *swarm.ServiceSpec, labels ...string) (flags []string) {
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	for _, label := range labels {
		switch value := strings.TrimSpace(form.Get(label)); value {
		case line(spec.Labels[label]):
		case "":
			delete(spec.Labels, label)
			flags = append(flags, "--label-rm", label)
		default:
			spec.Labels[label] = value
			flags = append(flags, "--label-add", label+"="+value)
		}
	}
	return flags
}

func editAutoscaling(form url.Values, spec *swarm.ServiceSpec) ([]string, error) {
	if strings.TrimSpace(form.Get(api.AutoscaleLabel)) == "" {
		maps.DeleteFunc(spec.Labels, func(name, _ string) bool { return manage.IsAutoscaleLabel(name) })
		return []string{"--autoscale", ""}, nil
	}
	return editLabels(form, spec, api.AutoscaleLabel, api.AutoscaleCPULabel, api.AutoscaleMemoryLabel, api.AutoscaleConnectionsLabel), nil
}

// editDomains removes all settings of the route together with its last domain, because the managers refuse them
// without a domain. The plan lists each of them.
func editDomains(form url.Values, spec *swarm.ServiceSpec) ([]string, error) {
	if strings.TrimSpace(form.Get(api.HTTPLabel)) != "" || spec.Labels[api.HTTPLabel] == "" {
		return editLabels(form, spec, api.HTTPLabel, api.HTTPLabel+".port"), nil
	}
	labels := slices.DeleteFunc(slices.Sorted(maps.Keys(spec.Labels)), func(name string) bool {
		return !strings.HasPrefix(name+".", api.HTTPLabel+".")
	})
	return editLabels(nil, spec, labels...), nil
}

// resourceField is a limit or a reservation in the settings form. Name is also the name of its flag.
type resourceField struct {
	Name, Label string
	IsMemory    bool
	amount      *int64
}

// resourceFields returns the fields for a spec's resources. It adds the structs that the spec does not have yet.
func resourceFields(spec *swarm.ServiceSpec) []resourceField {
	r := cmp.Or(spec.TaskTemplate.Resources, &swarm.ResourceRequirements{})
	r.Limits, r.Reservations = cmp.Or(r.Limits, &swarm.Limit{}), cmp.Or(r.Reservations, &swarm.Resources{})
	spec.TaskTemplate.Resources = r
	return []resourceField{
		{"limit-cpu", "CPU limit", false, &r.Limits.NanoCPUs},
		{"limit-memory", "Memory limit", true, &r.Limits.MemoryBytes},
		{"reserve-cpu", "Reserved CPU", false, &r.Reservations.NanoCPUs},
		{"reserve-memory", "Reserved memory", true, &r.Reservations.MemoryBytes},
	}
}

// Value returns the amount without rounding it, so that an untouched field changes nothing.
func (f resourceField) Value() string {
	switch n := *f.amount; {
	case n == 0:
		return ""
	case !f.IsMemory:
		return strconv.FormatFloat(float64(n)/1e9, 'f', -1, 64)
	case n%(1<<30) == 0:
		return fmt.Sprintf("%dG", n>>30)
	case n%(1<<20) == 0:
		return fmt.Sprintf("%dM", n>>20)
	default:
		return strconv.FormatInt(n, 10)
	}
}

func (f resourceField) parse(text string) (int64, error) {
	if f.IsMemory {
		n, err := parse.Size(text)
		if err != nil || n < 0 {
			return 0, invalidField(f.Label, text, "must be a size, such as 512M")
		}
		return n, nil
	}
	const minCores, maxCores = 1e-9, 1e6
	cores, err := strconv.ParseFloat(text, 64)
	if inRange := cores == 0 || cores >= minCores && cores <= maxCores; err != nil || !inRange {
		return 0, invalidField(f.Label, text, "must be a number of cores, such as 0.5")
	}
	return int64(math.Round(cores * 1e9)), nil
}

func editResources(form url.Values, spec *swarm.ServiceSpec) (flags []string, err error) {
	for _, field := range resourceFields(spec) {
		text := strings.TrimSpace(form.Get(field.Name))
		if text == field.Value() {
			continue
		}
		text = cmp.Or(text, "0")
		if *field.amount, err = field.parse(text); err != nil {
			return nil, err
		}
		flags = append(flags, "--"+field.Name, text)
	}
	return flags, nil
}
