package store

import (
	"reflect"
	"testing"

	"shoal/internal/api"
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
			t.Errorf("table %s is not filtered: add it to View.filters", view.Type().Field(i).Name)
		}
	}
	if tables != tableCount {
		t.Errorf("checked %d tables, want %d", tables, tableCount)
	}
}
