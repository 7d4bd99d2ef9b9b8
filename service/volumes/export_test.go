package volumes

import (
	"time"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// PlanOnce makes a plan, and drops it.
func PlanOnce(v *store.View) { plan(v, nil, time.Now(), time.Now(), api.NewID) }
