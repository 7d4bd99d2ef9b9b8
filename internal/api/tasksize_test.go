package api

import (
	"reflect"
	"testing"
)

// TestTaskSize: tasks are half of a large cluster's memory, and Go allocates them in steps of 32 or 64 bytes.
func TestTaskSize(t *testing.T) {
	if size := reflect.TypeFor[Task]().Size(); size > 480 {
		t.Errorf("a task takes %d bytes: put what few tasks have behind a pointer", size)
	}
}
