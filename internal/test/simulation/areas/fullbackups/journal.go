package fullbackups

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

// journal has the code and the data that a stack has had at each time. Both of its volumes have the same records.
type journal struct {
	releases []period[string]
	records  []period[[]string]
	// writer is the last container that has opened the data. An earlier one may still write on a node that is cut off.
	writer string
}

// period is a time in which a value held. until is zero while it holds.
type period[T any] struct {
	from, until time.Time
	value       T
}

// next ends the last period now, and adds one that may have begun earlier.
func next[T any](all []period[T], from time.Time, value T) []period[T] {
	if len(all) > 0 {
		all[len(all)-1].until = time.Now()
	}
	return append(all, period[T]{from: from, value: value})
}

func last[T any](all []period[T]) (p period[T]) {
	if len(all) > 0 {
		p = all[len(all)-1]
	}
	return p
}

// within returns the part of a span in which the value held. It ends before it begins if there is no such part.
func (p period[T]) within(from, until time.Time) (time.Time, time.Time) {
	if p.from.After(from) {
		from = p.from
	}
	if !p.until.IsZero() && p.until.Before(until) {
		until = p.until
	}
	return from, until
}

// check returns an error unless the stack has had a release together with some records at a time, or at most
// api.MomentAccuracy before it.
func (j *journal) check(at time.Time, release string, records []string) error {
	var spans []string
	for _, data := range j.records {
		if !slices.Equal(data.value, records) {
			continue
		}
		spans = append(spans, fmt.Sprint(data.from.Sub(at), " to ", data.until.Sub(at)))
		for _, code := range j.releases {
			if from, until := code.within(data.within(at.Add(-api.MomentAccuracy), at)); code.value == release && !until.Before(from) {
				return nil
			}
		}
	}
	return fmt.Errorf("the stack did not have release %q with these %d records in the %s before that time; relative to that time, it had them from %q",
		release, len(records), api.MomentAccuracy, spans)
}

// checkAbsent returns an error if the stack has had records during all of the api.MomentAccuracy before a time.
func (j *journal) checkAbsent(at time.Time) error {
	earliest := at.Add(-api.MomentAccuracy)
	firstWrite := slices.IndexFunc(j.records, func(p period[[]string]) bool { return len(p.value) > 0 && !p.from.IsZero() })
	isRemoved := slices.ContainsFunc(j.releases, func(p period[string]) bool {
		from, until := p.within(earliest, at)
		return p.value == "" && !until.Before(from)
	})
	if firstWrite >= 0 && j.records[firstWrite].from.Before(earliest) && !isRemoved {
		return errors.New("it does not have the stack with its data")
	}
	return nil
}

// expectation says that a volume was restored from a stack as it was at a time.
type expectation struct {
	stack string
	at    time.Time
}

func (c *continuous) journal(stack string) *journal {
	if c.journals[stack] == nil {
		c.journals[stack] = &journal{}
	}
	return c.journals[stack]
}

// releaseOf returns the release of a journal in a state, or "".
func releaseOf(v *store.View, stack string) string {
	if s, exists := v.Services.One(store.ByName, stack+"_db"); exists {
		return s.Spec.TaskTemplate.ContainerSpec.Labels[releaseLabel]
	}
	return ""
}

// committed follows the releases of the journals, and the restores to a time.
func (c *continuous) committed(v *store.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for stack := range v.Services.Keys(store.ByStack) {
		if releaseOf(v, stack) != "" {
			c.journal(stack)
		}
	}
	for stack, j := range c.journals {
		if release := releaseOf(v, stack); release != last(j.releases).value {
			j.releases = next(j.releases, time.Now(), release)
		}
	}
	for restore := range v.Restores.All() {
		if restore.Request.At.IsZero() || c.restores[restore.ID] {
			continue
		}
		c.restores[restore.ID] = true
		expect := func(source, destination string) {
			c.expected[destination+"_data"] = expectation{source, restore.Request.At}
			c.expected[destination+"_log"] = expectation{source, restore.Request.At}
		}
		if restore.Request.Stack != "" {
			expect(restore.Request.Stack, restore.Status.Stack)
		} else if v.Nodes.Len() == 1 { // Other nodes would keep their data.
			for stack := range v.Services.Keys(store.ByStack) {
				if releaseOf(v, stack) != "" {
					expect(stack, stack)
				}
			}
		}
	}
}

// observe follows the records of the journals, and checks what a database finds after a restore.
func (c *continuous) observe(r *play.Run, event engine.Event) {
	release := event.Container.Labels[releaseLabel]
	if release == "" || event.Kind != engine.Opened && event.Kind != engine.Wrote {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if want, isRestored := c.expected[event.Volume]; isRestored && event.Kind == engine.Opened {
		delete(c.expected, event.Volume)
		r.Reach("check: a container finds the data of a moment")
		if err := c.journal(want.stack).check(want.at, release, event.Records); err != nil {
			r.Violationf(momentsChecker, "volume %s was restored to %s: %v", event.Volume, want.at.Format(time.TimeOnly), err)
		}
	}
	stack, isData := strings.CutSuffix(event.Volume, "_data")
	if !isData {
		return
	}
	j := c.journal(stack)
	before := last(j.records)
	if event.Kind == engine.Opened {
		j.writer = event.Container.ID
		j.records = next(j.records, before.from, event.Records) // The data may have been replaced at any time since the last write.
	} else if event.Container.ID == j.writer {
		j.records = next(j.records, time.Now(), append(slices.Clip(before.value), event.Record))
	}
}
