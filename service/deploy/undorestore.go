package deploy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// undoesRestore reports whether a rollback undoes a restore, and has a point of the data that the restore has replaced.
// Such a rollback returns that data, because the earlier code and passwords may not fit the restored data.
func (d *deployment) undoesRestore(ctx context.Context, target api.Rollback) bool {
	if !target.UndoesRestore {
		return false
	}
	points, _ := d.cluster.RestorePoints(ctx, d.stack.Name) // After an error, the data stays as it is.
	return slices.ContainsFunc(points, func(p api.PointStatus) bool { return p.Release == target.DataRelease })
}

// maxUnaskedUndo limits the writes that a rollback undoes without --with-data and without a confirmation.
const maxUnaskedUndo = time.Hour

// checkUnaskedUndo refuses such a rollback if its point is too old. The point is zero if the rollback keeps the data.
func checkUnaskedUndo(stack string, point api.PointStatus, now time.Time) error {
	if point.ID == "" || now.Sub(point.Time) <= maxUnaskedUndo {
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("nothing was changed, because this rollback of stack %s undoes a restore, "+
		"and so all writes since %s: add --with-data to return the earlier data, or --with-data=false to keep the present data",
		stack, point.Time.UTC().Format(time.RFC3339)))
}
