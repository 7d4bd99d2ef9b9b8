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

// replicateAll gives all data a volume replica, as the production checklist says, and a short failover delay.
func replicateAll(t *trial, interval time.Duration) {
	for _, v := range t.volumes() {
		if v.Labels["shoal.ha"] == "" {
			t.administer("volume", "update", v.Name,
				"--label-add", "shoal.copies=2",
				"--label-add", fmt.Sprint("shoal.copies.every=", interval),
				"--label-add", "shoal.copies.failover=10s")
		}
	}
	t.expectServing(production, t.deployed)
}

// shutDown shuts the app's host down for good.
func shutDown(t *trial) {
	stopInOrder(t, func() {
		t.home.ShutDown()
		t.home.Unplug()
	})
}

// stopEngine stops Docker Engine on the app's host until the app runs elsewhere, and leaves the daemon running.
func stopEngine(t *trial) {
	startEngine := func() {}
	stopInOrder(t, func() { startEngine = t.home.KeepEngineStopped() })
	startEngine() // The next deployment may use this manager.
	time.Sleep(replicationInterval)
}

// stopInOrder requires that the app continues on another host with all its records. No periodic transfer has the last ones.
func stopInOrder(t *trial, stop func()) {
	replicateAll(t, time.Hour)
	if t.err != nil {
		return
	}
	time.Sleep(replicationInterval)
	stop()
	t.expectRecovery()
}

// failOver destroys the app's host after all data has got a volume replica.
func failOver(t *trial) {
	replicateAll(t, replicationInterval)
	if t.err != nil {
		return
	}
	replicated := during(func() { time.Sleep(replicationInterval * 3 / 2) })
	f := t.forecast()
	t.restore(production, replicated, t.home.Unplug)
	t.expectOutage(f)
	t.expectRecovery()
}
