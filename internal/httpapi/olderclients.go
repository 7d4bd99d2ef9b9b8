package httpapi

import (
	"reflect"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Docker clients update an object by reading it, changing it and sending the whole object back. An older
// client unintentionally drops the fields that its types do not have. For example, `service scale` by a
// client from 2020 must not remove the service's OomScoreAdj. Fields that a client cannot know about,
// according to its API version, therefore keep their stored values.

// These variables list the fields of the cluster spec, and of secrets and configs, that were added after
// oldestVersion, with the API version that added them. api.ServiceFields has the same information for
// services.
var (
	clusterFields = api.Fields{
		"CAConfig": {Fields: api.Fields{
			"ExternalCAs":   {Fields: api.Fields{"CACert": {Since: 30}}},
			"SigningCACert": {Since: 30}, "SigningCAKey": {Since: 30}, "ForceRotate": {Since: 30},
		}},
		"EncryptionConfig": {Since: 25},
	}
	fileFields = api.Fields{"Templating": {Since: 37}}
)

// identity lists, for each element type, the fields that identify an element in a list. For example, a
// different volume at the same path is a different mount. Lists of other element types are not merged.
var identity = map[reflect.Type][]string{
	reflect.TypeFor[mount.Mount]():                   {"Type", "Source", "Target"},
	reflect.TypeFor[swarm.NetworkAttachmentConfig](): {"Target"},
	reflect.TypeFor[swarm.ConfigReference]():         {"ConfigID"},
	reflect.TypeFor[swarm.PortConfig]():              {"Protocol", "TargetPort", "PublishedPort"},
	reflect.TypeFor[swarm.ExternalCA]():              {"Protocol", "URL"},
}

// keepNewer copies the fields that API version v does not have from the stored spec to the spec that the
// client sent. If the client did set such a field, because its types are newer than its API version, the
// client's value is kept. List elements that the client removed, such as a mount, stay removed.
func keepNewer[T any](v version, fields api.Fields, sent *T, stored T) {
	if !v.less(maxVersion) {
		return
	}
	keepFields(v, fields, reflect.ValueOf(sent).Elem(), reflect.ValueOf(stored))
}

func keepFields(v version, fields api.Fields, sent, stored reflect.Value) {
	switch sent.Kind() {
	case reflect.Pointer:
		if !sent.IsNil() && !stored.IsNil() {
			keepFields(v, fields, sent.Elem(), stored.Elem())
		}
	case reflect.Struct:
		for i := range sent.NumField() {
			f, to, from := fields[sent.Type().Field(i).Name], sent.Field(i), stored.Field(i)
			if v.less(version{1, f.Since}) && to.IsZero() {
				to.Set(from)
				continue
			}
			keepFields(v, f.Fields, to, from)
		}
	case reflect.Slice:
		for i := range sent.Len() {
			if from, ok := counterpart(sent.Index(i), stored); ok {
				keepFields(v, fields, sent.Index(i), from)
			}
		}
	}
}

// counterpart returns the element of a stored list that corresponds to an element that the client sent.
func counterpart(e, stored reflect.Value) (reflect.Value, bool) {
	for i := range stored.Len() {
		if sameElement(e, stored.Index(i)) {
			return stored.Index(i), true
		}
	}
	return reflect.Value{}, false
}

func sameElement(a, b reflect.Value) bool {
	a, b = reflect.Indirect(a), reflect.Indirect(b)
	if !a.IsValid() || !b.IsValid() {
		return false // One of the list elements is null.
	}
	names := identity[a.Type()]
	for _, name := range names {
		if !a.FieldByName(name).Equal(b.FieldByName(name)) {
			return false
		}
	}
	return len(names) > 0
}
