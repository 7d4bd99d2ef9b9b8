package deploy

import (
	"context"
	"fmt"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// awaitRestore waits while the stack is being restored from a backup, because a plan depends on the restored services.
func (d *deployment) awaitRestore(ctx context.Context) error {
	if d.OneOff {
		return nil // AwaitTurn has waited for every deployment, and a later restore makes the submission fail.
	}
	stack := d.stack.Name
	var deadline time.Time
	if !d.Unattended {
		deadline = deadlineAfter(d.Timeout)
	}
	changes := d.Cluster.Changes()
	for isFirst := true; ; isFirst = false {
		// After an error, the leader still refuses a submission during a restore.
		newest := d.newestDeployment(ctx, stack)
		if newest.Backup == "" || newest.HasEnded() {
			return nil
		}
		if isFirst {
			d.emit(events.Notice(fmt.Sprintf("Waiting until stack %s is restored from backup %s; 'shoal stack cancel %[1]s' ends the restore",
				stack, newest.Backup)))
		}
		if hasPassed(deadline) {
			text := fmt.Sprintf("nothing was changed, because stack %s is still being restored after %s", stack, d.Timeout)
			return &events.RolloutError{Result: api.ReleaseTimedOut, Next: text}
		}
		if !changes.WaitUntil(ctx, deadline) {
			return ctx.Err()
		}
	}
}
