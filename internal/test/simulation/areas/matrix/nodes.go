package matrix

import (
	"fmt"
	"time"
)

// replicationInterval is short, because a cell cannot afford the default of five minutes.
const replicationInterval = 10 * time.Second

// drain retires the app's node. The host is then switched off, so the app cannot depend on anything that stayed there.
func drain(t *trial) {
	t.administer("node", "update", "--availability", "drain", "--wait", "--move-volumes", t.home.Name)
	if t.err != nil {
		return
	}
	t.home.Unplug()
	t.expectServing(production, t.deployed)
}

// failOver gives all data a volume replica, as the production checklist says, and destroys the app's host.
func failOver(t *trial) {
	for _, v := range t.volumes() {
		if v.Labels["shoal.ha"] == "" {
			t.administer("volume", "update", v.Name,
				"--label-add", "shoal.copies=2",
				"--label-add", fmt.Sprint("shoal.copies.every=", replicationInterval),
				"--label-add", "shoal.copies.failover=10s")
		}
	}
	t.expectServing(production, t.deployed)
	if t.err != nil {
		return
	}
	replicated := during(func() { time.Sleep(replicationInterval * 3 / 2) })
	f := t.forecast()
	t.restore(production, replicated, t.home.Unplug)
	t.expectOutage(f)
	t.expectRecovery()
}
