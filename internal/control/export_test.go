package control

import (
	"shoal/cluster/store"
	"shoal/internal/api"
)

// What tests from outside need.
var (
	AllowPrivileged = allowPrivileged
	Describe        = describe
	ServiceChanges  = serviceChanges
)

// OnlyNewData is onlyNewData.
func (c *Control) OnlyNewData(v *store.View, was, is api.Object) bool {
	return c.onlyNewData(v, was, is)
}
