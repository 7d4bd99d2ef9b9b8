package store

import (
	"reflect"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestOnlyFiltersEveryTable(t *testing.T) {
	view := reflect.ValueOf(newView().Only(func(api.Object) bool { return false })).Elem()
	tables := 0
	for i := range view.NumField() {
		if view.Field(i).Kind() != reflect.Struct {
			continue
		}
		tables++
		if view.Field(i).FieldByName("see").IsNil() {
			t.Errorf("table %s is not filtered: add it to kinds", view.Type().Field(i).Name)
		}
	}
	if tables != len(kinds) {
		t.Errorf("checked %d tables, want %d", tables, len(kinds))
	}
}
