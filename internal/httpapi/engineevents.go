package httpapi

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"

	dockerevents "github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/events"
)

const (
	// maxEvent is the maximum size of a Docker Engine event, in bytes. Events can be large because they
	// contain labels.
	maxEvent = 1 << 20
	// engineAgain is the pause between attempts to reach an engine that does not
	// answer.
	engineAgain = time.Second
)

// engineEvents reads an engine's stream of events. nil is an empty stream.
type engineEvents struct {
	body  io.ReadCloser
	lines *bufio.Scanner
	// shown translates Docker Engine's ID of a network to the ID that clients see.
	shown    func(id string) string
	networks filters.Args // the client's network filter, which uses the network IDs that clients see
}

// events requests events from the engine, in an API version that both the engine and
// the client support.
func (e *engine) events(ctx context.Context, v version, f filters.Args, since, until time.Time) (*engineEvents, error) {
	facts, err := e.currentFacts(ctx)
	if err != nil {
		return nil, err
	}
	q := url.Values{}
	networks := filters.NewArgs()
	if f.Contains("network") {
		// Apply the network filter here instead of in Docker Engine, because the engine has different IDs for
		// the cluster's networks, and networks created later cannot be translated in advance.
		f = f.Clone()
		for _, ref := range f.Get("network") {
			networks.Add("network", ref)
			f.Del("network", ref)
		}
	}
	if f.Len() > 0 {
		text, err := filters.ToJSON(f)
		if err != nil {
			return nil, err
		}
		q.Set("filters", text)
	}
	if !since.IsZero() {
		q.Set("since", stamp(since))
	}
	if !until.IsZero() {
		q.Set("until", stamp(until))
	}
	res, err := e.get(ctx, "/v"+facts.closestVersion(v).String()+"/events?"+q.Encode())
	if err != nil {
		return nil, e.unreachable(err)
	}
	if res.StatusCode != http.StatusOK {
		defer res.Body.Close()
		return nil, refusal(res)
	}
	lines := bufio.NewScanner(res.Body)
	lines.Buffer(nil, maxEvent)
	shown := func(id string) string { return e.shownID(ctx, id) }
	return &engineEvents{res.Body, lines, shown, networks}, nil
}

// next returns the next event and its time.
func (s *engineEvents) next() (line []byte, nanos int64, err error) {
	for s != nil && s.lines.Scan() {
		var m dockerevents.Message
		if err := json.Unmarshal(s.lines.Bytes(), &m); err != nil {
			return nil, 0, err
		}
		line := bytes.Clone(s.lines.Bytes())
		if id := m.Actor.ID; m.Type == dockerevents.NetworkEventType && id != "" {
			m.Actor.ID = s.shown(id)
			line = bytes.ReplaceAll(line, []byte(`"`+id+`"`), []byte(`"`+m.Actor.ID+`"`))
		}
		if events.Match(s.networks, &m) {
			return line, m.TimeNano, nil
		}
	}
	return nil, 0, io.EOF // the reason why the stream ended does not matter
}

func (s *engineEvents) close() {
	if s != nil {
		_ = s.body.Close() // The error does not matter, because nothing more is read.
	}
}

// follow sends Docker Engine's events to out until ctx is canceled. If the engine becomes unavailable, the
// client gets an event of type daemon, and follow retries until the engine is back. The client misses the
// events that the engine no longer has in its history.
func (st *eventStream) follow(ctx context.Context, src *engineEvents, since time.Time, out chan<- []byte) {
	send := func(line []byte) {
		if line == nil {
			return
		}
		select {
		case out <- line:
		case <-ctx.Done():
		}
	}
	away := false
	for {
		if src == nil {
			var err error
			if src, err = st.engine.events(ctx, st.version, st.filters, since, time.Time{}); err != nil && !away && ctx.Err() == nil {
				away = true
				send(st.daemonEvent("disconnect", err))
			}
		}
		if src != nil && away {
			away = false
			send(st.daemonEvent("connect", nil))
		}
		stop := context.AfterFunc(ctx, src.close) // interrupts a blocked read
		for line, at, err := src.next(); err == nil; line, at, err = src.next() {
			since = time.Unix(0, at+1)
			send(line)
		}
		if stop() {
			src.close()
		}
		if src = nil; since.IsZero() {
			since = st.start
		}
		if !notify.Sleep(ctx, engineAgain) {
			return
		}
	}
}

// daemonEvent returns an event about the engine itself; nil if the client's filters
// exclude it.
func (st *eventStream) daemonEvent(action dockerevents.Action, err error) []byte {
	now := time.Now()
	hostname, _ := os.Hostname() // Ignore the error, because an event without a hostname is better than no event.
	m := dockerevents.Message{
		Type: dockerevents.DaemonEventType, Action: action, Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
		Actor: dockerevents.Actor{ID: hostname, Attributes: map[string]string{"name": hostname}},
	}
	if err != nil {
		m.Actor.Attributes["error"] = err.Error()
	}
	if !events.Match(st.filters, &m) {
		return nil
	}
	line, _ := json.Marshal(m) // strings and numbers always encode
	return line
}
