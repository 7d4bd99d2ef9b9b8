package store

import (
	"reflect"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestEveryKindIsDescribed(t *testing.T) {
	view := reflect.ValueOf(newView()).Elem()
	tables := 0
	for field, table := range view.Fields() {
		if table.Kind() != reflect.Struct {
			continue
		}
		tables++
		if table.FieldByName("rows").IsNil() {
			t.Errorf("View.%s has no entry in kinds", field.Name)
		}
	}
	if tables != len(kinds) || len(kinds) > reflect.TypeFor[kindSet]().Bits() {
		t.Errorf("a view has %d tables for %d kinds, and a kindSet must have a bit for each", tables, len(kinds))
	}

	// Snapshots have these kinds, in this order. A manager cannot read a kind that its release does not have.
	released := strings.Fields("cluster node service revision task network secret config piece registry guest " +
		"token role quota policy verdict audit audit-block audit-delivery volume receiver stack-preview git-stack hook " +
		"data-version release stack-origin deployment-order deployment deployment-log variables stack-sources " +
		"backup-target restore restore-point")
	for i, k := range kinds {
		if first, _ := kindIndex(k.Name); first != i {
			t.Errorf("kind %s is listed twice", k.Name)
		}
		if i < len(released) && string(k.Name) != released[i] {
			t.Errorf("kind %s has the place of %s: new kinds go last", k.Name, released[i])
		}
		if _, isFile := k.New().(*api.File); !isFile && k.New().Kind() != k.Name {
			t.Errorf("the table of kind %s has objects of kind %s", k.Name, k.New().Kind())
		}
		if i >= len(released) {
			t.Errorf("kind %s is new: store it only when View.DataVersion is current, and then list it here", k.Name)
		}
	}
}
