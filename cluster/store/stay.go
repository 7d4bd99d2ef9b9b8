package store

import (
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// Stays is api.Stays for a task of the view.
func (v *View) Stays(t *api.Task) bool {
	s, _ := v.Services.Get(t.ServiceID)
	r, _ := v.Revisions.Get(t.Revision)
	n, _ := v.Nodes.Get(t.NodeID)
	return api.Stays(t, s, r, n)
}

// StaysOnDownNode is api.StaysOnDownNode for a task of the view.
func (v *View) StaysOnDownNode(t *api.Task) bool {
	n, ok := v.Nodes.Get(t.NodeID)
	if !ok || n.Status.State != swarm.NodeStateDown { // nearly all tasks
		return false
	}
	s, _ := v.Services.Get(t.ServiceID)
	r, _ := v.Revisions.Get(t.Revision)
	return api.StaysOnDownNode(t, s, r, n)
}
