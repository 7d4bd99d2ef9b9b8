package alert

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// maxHistory limits the alerts in the history of a receiver.
	maxHistory = 50
	// listDisksTimeout is how long a request for the list of alerts waits for the disk and memory usage of the nodes.
	listDisksTimeout = 2 * time.Second
)

// recorded returns a receiver's history after a message about the given alerts.
func recorded(before []api.AlertRecord, firing, resolved []api.Alert, now time.Time) []api.AlertRecord {
	history := slices.Clone(before)
	end := func(a api.Alert) bool {
		i := slices.IndexFunc(history, func(r api.AlertRecord) bool { return r.Until.IsZero() && subjectOf(r.Alert) == subjectOf(a) })
		if i >= 0 {
			history[i].Until = now
		}
		return i >= 0
	}
	for _, a := range resolved {
		if !end(a) { // The alert began before the oldest record.
			history = append(history, api.AlertRecord{Alert: a, Until: now})
		}
	}
	for _, a := range firing {
		end(a) // A new occasion, such as another failed update, ends the previous occasion.
		history = append(history, api.AlertRecord{Alert: a})
	}
	return history[max(0, len(history)-maxHistory):]
}

// Alerts returns the current problems and the history. It checks the cluster itself, so it needs no receiver.
func (w Watcher) Alerts(ctx context.Context) api.AlertList {
	ctx, cancel := context.WithTimeout(ctx, listDisksTimeout)
	defer cancel()
	var f facts
	var asking sync.WaitGroup
	asking.Go(func() { f.memory = readMemory(ctx, w.Control) })
	f.disks = w.Disks(ctx)
	asking.Wait()
	f.view, f.now = w.Control.View(), time.Now()
	f.readRoutes(w.Control)
	oldest := oldestComplete(f.view)
	known := cmp.Or(w.Control.UnsentAlerts.Load(), &api.Receiver{})
	if oldest != nil {
		known = &api.Receiver{Open: oldest.Open, History: slices.Concat(known.History, oldest.History)}
	}
	list := listAlerts(conditions(f), known)
	list.Recorded = oldest != nil
	if !w.Control.Grant().Somewhere(access.Read, access.Nodes) {
		list.Firing = slices.DeleteFunc(list.Firing, isAboutNodes)
		list.Past = slices.DeleteFunc(list.Past, func(r api.AlertRecord) bool { return isAboutNodes(r.Alert) })
	}
	return list
}

func isAboutNodes(a api.Alert) bool {
	return slices.Contains([]string{kindNode, kindNodeMemory, kindFlapping, kindClone, kindDisk, kindEngine, kindPort, kindMaintenance}, a.Kind)
}

// listAlerts combines the present conditions with what was reported to a receiver.
func listAlerts(present []condition, r *api.Receiver) (list api.AlertList) {
	firing := map[subject]api.Alert{}
	for _, a := range r.Open {
		firing[subjectOf(a)] = a
	}
	for _, record := range r.History {
		if !record.Until.IsZero() {
			list.Past = append(list.Past, record)
		} else if _, open := firing[subjectOf(record.Alert)]; open {
			firing[subjectOf(record.Alert)] = record.Alert // Only the record has the reason.
		}
	}
	for _, c := range present {
		if !c.lingers {
			c.Since = firing[subjectOf(c.Alert)].Since
			firing[subjectOf(c.Alert)] = c.Alert
		}
	}
	list.Firing = slices.SortedFunc(maps.Values(firing), func(a, b api.Alert) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	slices.SortStableFunc(list.Past, func(a, b api.AlertRecord) int { return b.Until.Compare(a.Until) })
	return list
}
