package e2e

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestRollbackWithDataAfterAFailedFix has a release that damages the data and crashes, and a fix that crashes, too.
func TestRollbackWithDataAfterAFailedFix(t *testing.T) {
	t.Parallel()
	m := swarmOf(t, 1, 0).Host(0)
	u := advisedUser{T: t, host: m, project: testbed.NewProject(t, m, "shop"), stack: "shop"}
	u.startWithOrder(servesAfter("true")...)
	for _, script := range []string{"echo damage > /data/rows; false", "false"} {
		u.define(testbed.WebV2, servesAfter(script)...)
		contains(t, u.fails(upWithoutPull), "the data of release")
		u.hasRows("damage")
	}
	u.succeeds("shoal stack rollback --with-data shop")
	u.hasRows("order")
}
