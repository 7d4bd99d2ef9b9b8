package compose

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Difference describes a change to one field of a service spec. Old or New is "" if the field is not set on
// that side.
type Difference struct {
	Field    string
	Old, New string
	tasks    api.Effect
}

// Replaces reports whether the change requires replacing all running tasks.
func (d Difference) Replaces() bool { return d.tasks == api.Replaced }

// Moves reports whether the change replaces only those tasks that are no longer allowed on their current nodes.
func (d Difference) Moves() bool { return d.tasks == api.Moved }

// Brief returns the difference as users see it.
func (d Difference) Brief() api.Difference {
	// Show only the hash. The rest of the label (the build receipts) is long and of no use to the reader.
	if d.Field == "Labels."+api.BuildInputsLabel {
		d.Old, _, _ = strings.Cut(d.Old, " ")
		d.New, _, _ = strings.Cut(d.New, " ")
	}
	return api.Difference{Field: d.Field, Old: d.Old, New: d.New}
}

func (d Difference) String() string { return d.Brief().String() }

// Differences returns the fields that differ between two service specs after defaults are filled in. An
// explicit zero counts as different from an unset field, unless both have the same meaning.
func Differences(old, next swarm.ServiceSpec) []Difference {
	old, next = effective(old), effective(next)
	was, is := specs.InputsOf(&old), specs.InputsOf(&next)
	before, after := leavesOf(old), leavesOf(next)
	names := maps.Clone(before)
	maps.Copy(names, after)
	var list []Difference
	for _, field := range slices.Sorted(maps.Keys(names)) {
		a, hadIt := before[field]
		b, hasIt := after[field]
		if a.text == b.text && hadIt == hasIt || (!hadIt || a.idle) && (!hasIt || b.idle) {
			continue
		}
		list = append(list, Difference{field, a.text, b.text, was.EffectOf(field, is)})
	}
	return list
}

// leaf is a single scalar value of a service spec. If the idle field is set, as for a plain number that is
// zero, the value is treated as equal to an unset field when specs are compared.
type leaf struct {
	text string
	idle bool
}

// leavesOf returns all scalar values of a service spec, keyed by field path.
func leavesOf(spec swarm.ServiceSpec) map[string]leaf {
	into := map[string]leaf{}
	ports := api.PortsOf(&spec)
	if len(ports) > 0 {
		spec.EndpointSpec = &swarm.EndpointSpec{Mode: spec.EndpointSpec.Mode}
	}
	leaves(reflect.ValueOf(spec), "", false, into)
	portLeaves(ports, into)
	return into
}

// portLeaves collects the values of published ports. A range of ports is one item of the list.
func portLeaves(ports []swarm.PortConfig, into map[string]leaf) {
	// Only ports with the same name and mode can form a range.
	alike := map[swarm.PortConfig][]swarm.PortConfig{}
	for _, p := range ports {
		kind := swarm.PortConfig{Name: p.Name, PublishMode: p.PublishMode}
		alike[kind] = append(alike[kind], p)
	}
	type item struct {
		first swarm.PortConfig
		api.PortRun
	}
	var items []item
	for first, all := range alike {
		for _, r := range api.PortRuns(all, nil) {
			first.Protocol = swarm.PortConfigProtocol(r.Protocol)
			first.TargetPort, first.PublishedPort = uint32(r.Target), uint32(r.Published)
			items = append(items, item{first, r})
		}
	}
	slices.SortStableFunc(items, func(a, b item) int { return api.ComparePorts(a.first, b.first) })
	for i, it := range items {
		path := "EndpointSpec.Ports[" + strconv.Itoa(i) + "]"
		leaves(reflect.ValueOf(it.first), path, true, into)
		if it.Count > 1 {
			into[path+".TargetPort"] = leaf{text: it.TargetRange().String()}
			into[path+".PublishedPort"] = leaf{it.PublishedRange().String(), it.Published == 0}
		}
	}
}

// leaves collects the scalar values nested in v. A value behind a pointer, in a list or in a map counts as
// explicitly set, even if it is zero.
func leaves(v reflect.Value, path string, said bool, into map[string]leaf) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			leaves(v.Elem(), path, true, into)
		}
	case reflect.Struct:
		if v.NumField() == 0 && said { // An empty struct can be meaningful, such as the mode of a global service.
			into[path] = leaf{text: "{}"}
		}
		for i := range v.NumField() {
			field := v.Type().Field(i)
			switch {
			case field.Anonymous:
				leaves(v.Field(i), path, false, into)
			case field.IsExported():
				leaves(v.Field(i), join(path, field.Name), false, into)
			}
		}
	case reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			leaves(entry.Value(), join(path, entry.Key().String()), true, into)
		}
	case reflect.Slice:
		if data, ok := v.Interface().([]byte); ok {
			into[path] = leaf{string(data), len(data) == 0}
			return
		}
		for i := range v.Len() {
			leaves(v.Index(i), path+"["+strconv.Itoa(i)+"]", true, into)
		}
	default:
		text := fmt.Sprint(v.Interface())
		if mode, ok := v.Interface().(os.FileMode); ok {
			text = fmt.Sprintf("%#o", uint32(mode))
		}
		if text == "" && said {
			text = `""`
		}
		into[path] = leaf{text, !said && v.IsZero()}
	}
}
