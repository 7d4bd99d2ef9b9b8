package volumes

import (
	"time"

	"shoal/cluster/api"
	"shoal/cluster/store"
)

// PlanOnce computes one plan for the volumes and discards it.
func PlanOnce(v *store.View) { plan(v, nil, time.Now(), time.Now(), api.NewID) }
