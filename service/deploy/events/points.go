package events

import (
	"fmt"
	"strings"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// PointSaved returns the notice about a new restore point.
func PointSaved(stack string, r api.PointRequest, p *api.PointStatus) Entry {
	verb := "Saved"
	if p.Storing {
		verb = "Saving"
	}
	text := fmt.Sprintf("%s the data of release %d as a restore point: %s", verb, p.Release, DescribePoint(p))
	if r.Purpose == api.PointForOneOff { // A rollback without --to would also undo the last deployment.
		text += fmt.Sprintf("; to return to it, run 'shoal stack rollback --to %d --with-data --from-point %s %s'", p.Release, p.ID, stack)
	}
	return Notice(text)
}

// RefuseWithoutPoint returns the error of a command that must not run without a restore point.
func RefuseWithoutPoint(why string) error {
	return fmt.Errorf("nothing was changed, because the data must first be saved as a restore point, which has failed: %s. "+
		"To continue without a restore point, add --restore-point never, or give a service the label %s=never", why, api.RestorePointsLabel)
}

// DescribePoint says how much data a restore point has.
func DescribePoint(p *api.PointStatus) string {
	text := fmt.Sprintf("%s in %d %s", units.HumanSizeWithPrecision(float64(p.Bytes), 3), len(p.Volumes), format.Plural(len(p.Volumes), "volume"))
	if len(p.LeftOut) > 0 {
		text += ", without " + strings.Join(p.LeftOut, ", ")
	}
	return text
}
