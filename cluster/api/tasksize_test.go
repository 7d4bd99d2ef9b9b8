package api

import (
	"reflect"
	"testing"
)

// TestTaskSize limits the size of the Task struct. Tasks take half of the memory of a large cluster, and Go
// allocates them in size steps of 32 or 64 bytes.
func TestTaskSize(t *testing.T) {
	if size := reflect.TypeFor[Task]().Size(); size > 480 {
		t.Errorf("a task takes %d bytes: put what few tasks have behind a pointer", size)
	}
}
