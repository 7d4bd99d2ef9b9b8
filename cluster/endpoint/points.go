package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for the restore points of stacks.
var (
	RestorePoints = declare[None, None, []api.PointStatus](Spec{
		Name:    "RestorePoints",
		Summary: "lists the restore points of a stack, the newest first",
		Method:  http.MethodGet,
		Path:    "/shoal/stacks/{name}/restore-points",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	MakeRestorePoint = declare[None, api.PointRequest, api.PointResult](Spec{
		Name:       "MakeRestorePoint",
		Summary:    "saves the data of a stack on its nodes, before a one-off command, or begins to read that data during a build",
		Method:     http.MethodPost,
		Path:       "/shoal/stacks/{name}/restore-points",
		Rights:     May(access.Update, access.Services),
		RunsOn:     Leader,
		Repeatable: true,
	})
)
