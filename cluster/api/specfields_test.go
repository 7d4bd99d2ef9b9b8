package api

import (
	"reflect"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// TestEveryFieldIsDescribed checks that every field of Docker's service spec is classified, so that no one
// overlooks a new field that replaces tasks, needs a privilege or holds secrets.
func TestEveryFieldIsDescribed(t *testing.T) {
	checkFields(t, "", reflect.TypeFor[swarm.ServiceSpec](), ServiceFields)
}

func checkFields(t *testing.T, path string, typ reflect.Type, described Fields) {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct {
		return
	}
	var names []string
	for _, f := range reflect.VisibleFields(typ) {
		if f.Anonymous {
			continue
		}
		names = append(names, f.Name)
		at := path + f.Name
		d, ok := described[f.Name]
		switch {
		case !ok:
			t.Errorf("ServiceFields lacks %s (%s): what does a change do to running tasks, which privilege does it need, may the audit log show it, and since which version of Docker's API does it exist?", at, f.Type)
		case at == "TaskTemplate.PluginSpec" || at == "TaskTemplate.NetworkAttachmentSpec": // shoal refuses these specs
		default:
			checkFields(t, at+".", f.Type, d.Fields)
		}
	}
	for name := range described {
		if !slices.Contains(names, name) {
			t.Errorf("ServiceFields has %s%s, which is no field of %s", path, name, typ)
		}
	}
}

func TestEffectOf(t *testing.T) {
	for path, want := range map[string]Effect{
		"TaskTemplate.ContainerSpec.Env[0]":                       Replaced,
		"TaskTemplate.ContainerSpec.Command[0]":                   Replaced,
		"TaskTemplate.ContainerSpec.Args[0]":                      Replaced,
		"TaskTemplate.ContainerSpec.Ulimits[0].Name":              Replaced,
		"TaskTemplate.ContainerSpec.Sysctls.net.ipv4.ip_forward":  Replaced,
		"TaskTemplate.Placement.Preferences[0].Spread":            Moved,
		"Mode.Replicated.Replicas":                                Adopted,
		"EndpointSpec.Ports[1].PublishedPort":                     Published,
		"EndpointSpec.Mode":                                       Adopted,
		"Labels.shoal.gpus":                                       Replaced,
		"Labels.shoal.stopped":                                    Adopted,
		"Labels.shoal.host-ip":                                    Published,
		"Labels.shoal.http.port":                                  Published,
		"Labels.traefik.http.routers.web.rule":                    Published,
		"Labels.TaskTemplate.ContainerSpec":                       Adopted,
		"TaskTemplate.ContainerSpec.Labels.Placement.Constraints": Replaced,
	} {
		if got := EffectOf(path); got != want {
			t.Errorf("%s: %d, want %d", path, got, want)
		}
	}
}
