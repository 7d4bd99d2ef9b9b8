package masking

import (
	"reflect"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Viewer says whose values a caller may see.
type Viewer interface {
	// SeesValuesOf is about the service or volume that has these labels.
	SeesValuesOf(labels map[string]string) bool
	SeesValuesOfTask(id string) bool
	SeesDataOfConfig(config swarm.Annotations) bool
}

// Response returns a copy of a response of the API without the values that a viewer may not see. It finds specs by their
// types, however deeply they are nested, so a new endpoint needs no code for this.
func Response(response any, viewer Viewer) any {
	walk(reflect.ValueOf(&response).Elem(), viewer)
	return response
}

// walk hides the values in v. It copies everything that v refers to, because responses share memory with the store.
func walk(v reflect.Value, viewer Viewer) {
	if v.Kind() == reflect.Struct {
		walkStruct(v, viewer)
		return
	}
	if !v.CanSet() || v.IsZero() || !mayHaveStructs(v.Type()) {
		return
	}
	copyOf := func(original reflect.Value) reflect.Value {
		own := reflect.New(original.Type()).Elem()
		own.Set(original)
		walk(own, viewer)
		return own
	}
	switch v.Kind() {
	case reflect.Interface:
		v.Set(copyOf(v.Elem()))
	case reflect.Pointer:
		v.Set(copyOf(v.Elem()).Addr())
	case reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		for i := range v.Len() {
			walk(v.Index(i), viewer)
		}
	case reflect.Map:
		own := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			own.SetMapIndex(key, copyOf(value))
		}
		v.Set(own)
	}
}

func mayHaveStructs(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return mayHaveStructs(t.Elem())
	}
	return t.Kind() == reflect.Struct || t.Kind() == reflect.Interface
}

func walkStruct(v reflect.Value, viewer Viewer) {
	if seesOwner(v, viewer) {
		return
	}
	switch object := pointerTo(v).(type) {
	case *swarm.TaskSpec:
		*object = taskSpec(*object)
		return
	case *swarm.ServiceSpec:
		object.Labels = Labels(object.Labels)
	case *swarm.ConfigSpec:
		if len(object.Data) > 0 && !viewer.SeesDataOfConfig(object.Annotations) {
			object.Data = []byte(Mask)
		}
	case *api.VolumeStatus:
		if !viewer.SeesValuesOf(object.Labels) {
			object.Labels = Labels(object.Labels)
		}
	}
	for i := range v.NumField() {
		if field := v.Field(i); field.CanSet() || v.Type().Field(i).Anonymous {
			walk(field, viewer)
		}
	}
}

// seesOwner reports whether a struct is a service's spec or a task whose values the viewer may see. The types for newer
// versions of Docker's API embed these types as their first field.
func seesOwner(v reflect.Value, viewer Viewer) bool {
	switch owner := pointerTo(v).(type) {
	case *swarm.ServiceSpec:
		return viewer.SeesValuesOf(owner.Labels)
	case *swarm.Task:
		return viewer.SeesValuesOfTask(owner.ID)
	}
	embeds := v.NumField() > 0 && v.Field(0).Kind() == reflect.Struct && v.Type().Field(0).Anonymous
	return embeds && seesOwner(v.Field(0), viewer)
}

// pointerTo returns the address of a struct, or nil for an embedded struct of an unexported type.
func pointerTo(v reflect.Value) any {
	if !v.CanInterface() {
		return nil
	}
	return v.Addr().Interface()
}
