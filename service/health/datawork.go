package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// DataWorkWithin is how long a new image that has written to the data of its predecessor may take to start.
const DataWorkWithin = 15 * time.Minute

// WorksOnData reports whether a task would have failed by now if its new image had not written to its data.
func (t Task) WorksOnData() bool { return t.Wanted && t.Reason.Code == api.ReasonWorksOnData }

// DataWorkLimit returns the time in which a task that works on its data must become ready.
func DataWorkLimit(spec *swarm.ServiceSpec) time.Duration {
	settings, _ := api.ReadSettings(spec.Labels) // The managers have validated the labels.
	return cmp.Or(settings.StartTimeout, DataWorkWithin)
}

// DescribeDataWork says why an update waits for a task that works on its data, and what the user can do about that.
func DescribeDataWork(spec *swarm.ServiceSpec) (why, choices string) {
	why = fmt.Sprintf("service %s is not ready yet, but its new image has written to its data, so it gets %.0f minutes to start",
		spec.Name, DataWorkLimit(spec).Minutes())
	choices = fmt.Sprintf("for more time, run 'shoal service update -d --label-add shoal.start-timeout=1h %s'; "+
		"to cancel, run 'shoal stack cancel %s', or 'shoal stack rollback --with-data %[2]s' to undo its writes, too", spec.Name, spec.Labels[api.StackLabel])
	return why, choices
}
