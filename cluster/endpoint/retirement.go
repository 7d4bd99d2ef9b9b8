package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for removing a node without losing its data.
var (
	NodeData = declare[None, None, []api.HeldData](Spec{
		Name:    "NodeData",
		Summary: "lists the volumes, volume replicas, restore points and images that have yet to move off a node",
		Method:  http.MethodGet,
		Path:    "/shoal/nodes/{id}/data",
		Rights:  May(access.Read, access.Nodes),
		RunsOn:  Leader,
	})
	RetireNode = declare[None, api.RetireRequest, []api.HeldData](Spec{
		Name:       "RetireNode",
		Summary:    "starts to demote a drained node, make it leave and remove it, and returns the data that is still on it",
		Method:     http.MethodPost,
		Path:       "/shoal/nodes/{id}/retire",
		Rights:     Rights{Rule: Admin},
		RunsOn:     Leader,
		Repeatable: true,
	})
)
