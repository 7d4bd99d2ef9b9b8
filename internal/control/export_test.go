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

// Visibility reports whether the caller can see an object, and whether there is a rule for its kind.
func (c *Control) Visibility(o api.Object) (visible, declared bool) {
	return reader{rights: c.rights, view: c.View()}.sees(o)
}
