package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// forecastError is how much a real outage may differ from the forecast, which leaves out the start of containers.
	forecastError = 6 * time.Second
	// lagError is how much the lag of a volume replica may have grown since its last report.
	lagError = 3 * time.Second
)

// loseWorstNode destroys the host that the forecast names, and requires the predicted outage and no greater loss of data.
// If the app is predicted to stay down, the host returns after a while.
func loseWorstNode(t *trial) {
	time.Sleep(replicationInterval * 3 / 2)
	f := t.forecast()
	if t.err != nil {
		return
	}
	if f.StaysDown {
		t.home.Unplug()
		t.expectOutage(f)
		t.home.Plug()
		// The app can run again before its host has caught up with the other managers, and accepts tokens.
		if !world.Until(waitLimit, func() bool { return t.home.Shoal(t.asDeveloper("service", "ls")...).OK() }) {
			t.failf("%s does not return as a manager", t.home.Name)
		}
		t.expectRecovery()
		return
	}
	var lost time.Duration
	for _, loss := range f.Losses {
		lost = max(lost, loss.Writes+lagError)
	}
	t.restore(production, period{time.Now().Add(-lost), time.Now()}, t.home.Unplug)
	t.expectOutage(f)
	t.expectRecovery()
}

// expectOutage requires that the services which have just lost their host are down for as long as a forecast says.
func (t *trial) expectOutage(f endpoint.Forecast) {
	lostAt, limit := time.Now(), f.Downtime+forecastError
	if f.StaysDown {
		limit = waitLimit
	}
	isBack := world.Until(limit, func() bool {
		_ = t.checkRoute(production) // The request only wakes an app that sleeps.
		return !slices.ContainsFunc(f.Down, func(name string) bool { return len(t.Running(name)) == 0 })
	})
	t.Tracef("the outage has taken %s", time.Since(lostAt))
	if isBack == f.StaysDown || time.Since(lostAt) < f.Downtime-forecastError {
		t.failf("after %s, the app runs: %t, but the forecast was: %s", time.Since(lostAt), isBack, f.Text)
	}
}

// forecast returns the forecast for production. The app runs only on its home, so no other node may cause an outage.
func (t *trial) forecast() (f endpoint.Forecast) {
	t.await(0, func() error {
		all, err := client.NewUnix(t.Manager().Socket).Forecasts(context.Background(), endpoint.ForecastParams{Stack: production.name})
		isIdle := t.project.sleeps && len(t.volumes()) == 0
		switch {
		case err == nil && len(all) == 0 && isIdle:
		case len(all) != 1 || all[0].Node != t.home.Name || len(all[0].Down) == 0:
			return errors.Join(err, fmt.Errorf("got the forecasts %+v, want an outage for %s", all, t.home.Name))
		default:
			f = all[0]
		}
		return nil
	})
	t.Tracef("forecast: %s; advice: %s", f.Text, f.Advice)
	return f
}
