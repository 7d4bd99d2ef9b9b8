package control

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// These variables export unexported names to the external test package.
var (
	AllowPrivileged = allowPrivileged
	Describe        = describe
	ServiceChanges  = serviceChanges
)

// OnlyNewData exports onlyNewData to the external test package.
func (c *Control) OnlyNewData(v *store.View, was, is api.Object) bool {
	return c.onlyNewData(v, was, is)
}

// Visibility reports whether the caller can see an object, and whether a visibility rule exists for the
// object's kind.
func (c *Control) Visibility(o api.Object) (visible, declared bool) {
	return c.reader(c.View()).sees(o)
}
