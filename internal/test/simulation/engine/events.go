package engine

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	timetypes "github.com/docker/docker/api/types/time"
)

// keptEvents is how many events Docker keeps for clients that ask for past events.
const keptEvents = 256

// eventLog has the events of the Docker API. It has its own lock, because the image store publishes to it too.
type eventLog struct {
	mu          sync.Mutex
	recent      []events.Message
	subscribers []*subscriber
}

// subscriber is an open event stream.
type subscriber struct {
	filter filters.Args
	queue  []events.Message
	wake   chan struct{}
}

func (l *eventLog) publish(m events.Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent = append(l.recent[max(0, len(l.recent)+1-keptEvents):], m)
	for _, s := range l.subscribers {
		s.offer(m)
	}
}

func (l *eventLog) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent = nil
	l.subscribers = nil
}

// subscribe returns a subscriber whose queue starts with the events since a time, unless that time is zero.
func (l *eventLog) subscribe(filter filters.Args, since time.Time) *subscriber {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &subscriber{filter: filter, wake: make(chan struct{}, 1)}
	for _, m := range l.recent {
		if !since.IsZero() && m.TimeNano >= since.UnixNano() {
			s.offer(m)
		}
	}
	l.subscribers = append(l.subscribers, s)
	return s
}

func (l *eventLog) unsubscribe(s *subscriber) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.subscribers = slices.DeleteFunc(l.subscribers, func(other *subscriber) bool { return other == s })
}

func (l *eventLog) take(s *subscriber) []events.Message {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue := s.queue
	s.queue = nil
	return queue
}

func (s *subscriber) offer(m events.Message) {
	if !s.wants(m) {
		return
	}
	s.queue = append(s.queue, m)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *subscriber) wants(m events.Message) bool {
	// The filter "health_status" also matches "health_status: healthy".
	action, _, _ := strings.Cut(string(m.Action), ":")
	if !s.filter.ExactMatch("event", action) && !s.filter.ExactMatch("event", string(m.Action)) {
		return false
	}
	for _, kind := range []string{"container", "volume", "network"} {
		if !s.filter.FuzzyMatch(kind, m.Actor.ID) && !s.filter.FuzzyMatch(kind, m.Actor.Attributes["name"]) {
			return false
		}
	}
	return s.filter.ExactMatch("type", string(m.Type)) && s.filter.ExactMatch("scope", m.Scope) && s.filter.MatchKVList("label", m.Actor.Attributes)
}

func (e *Engine) publish(kind events.Type, action events.Action, id string, attributes map[string]string) {
	now := time.Now()
	e.events.publish(events.Message{
		Type:     kind,
		Action:   action,
		Actor:    events.Actor{ID: id, Attributes: attributes},
		Scope:    "local",
		Time:     now.Unix(),
		TimeNano: now.UnixNano(),
	})
}

// publishContainer publishes an event of a container. Its attributes are the labels, the name, the image, and extra.
func (e *Engine) publishContainer(c *instance, action events.Action, extra map[string]string) {
	attributes := maps.Clone(c.config.Labels)
	attributes["name"] = c.name
	attributes["image"] = c.config.Image
	maps.Copy(attributes, extra)
	e.publish(events.ContainerEventType, action, c.id, attributes)
}

func (e *Engine) streamEvents(r *call) (any, error) {
	filter, err := e.filtersOf(r, "type", "event", "scope", "label", "container", "volume", "network")
	if err != nil {
		return nil, err
	}
	since, until, err := r.period()
	if err != nil {
		return nil, err
	}
	return stream(func(w http.ResponseWriter) {
		s := e.events.subscribe(filter, since)
		defer e.events.unsubscribe(s)
		var end <-chan time.Time
		if !until.IsZero() {
			end = time.After(time.Until(until))
		}
		w.Header().Set("Content-Type", "application/json")
		for last := false; e.responsive(r); {
			for _, m := range e.events.take(s) {
				if until.IsZero() || m.TimeNano <= until.UnixNano() {
					_ = json.NewEncoder(w).Encode(m) // The flush below notices that the client has left.
				}
			}
			if !flush(w) || last {
				return
			}
			select {
			case <-s.wake:
			case <-r.Context().Done():
			case <-end:
				last = true
			}
		}
	}), nil
}

// responsive waits while the engine hangs, and reports whether a stream should go on. It takes the engine's lock.
func (e *Engine) responsive(r *call) bool {
	e.mu.Lock()
	defer e.unlock()
	return e.awaitResponsive(r.Context()) == nil && r.life.Err() == nil
}

// period returns the times in the query parameters since and until. A missing time is zero.
func (r *call) period() (since, until time.Time, err error) {
	parse := func(name string) (time.Time, error) {
		seconds, nanoseconds, err := timetypes.ParseTimestamps(r.query(name), -1)
		if err != nil {
			return time.Time{}, invalid("invalid value for %q: %v", name, err)
		}
		if seconds == -1 {
			return time.Time{}, nil
		}
		return time.Unix(seconds, nanoseconds), nil
	}
	if since, err = parse("since"); err != nil {
		return since, until, err
	}
	until, err = parse("until")
	return since, until, err
}
