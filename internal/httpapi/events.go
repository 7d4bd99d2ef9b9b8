package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	dockerevents "github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/internal/events"
)

const (
	// writeTime is how long a client may fail to read events before it is disconnected.
	writeTime = 30 * time.Second
	// clockSkew is how far the leader's clock may be behind this manager's clock. Events older than this are
	// not treated as new, because a manager that starts replays old raft log entries.
	clockSkew = 10 * time.Second
)

// eventQuery contains the parameters of a request for events.
type eventQuery struct {
	filters      filters.Args
	since, until time.Time // zero if not given
}

func (r *request) eventQuery() (q eventQuery, err error) {
	if q.filters, err = r.filters(); err != nil {
		return q, err
	}
	for name, into := range map[string]*time.Time{"since": &q.since, "until": &q.until} {
		v, err := r.query(name)
		if err != nil {
			return q, err
		}
		if *into, err = parseStamp(v); err != nil {
			return q, invalid("invalid value for %s: %v", name, err)
		}
	}
	if !q.since.IsZero() && !q.until.IsZero() && q.until.Before(q.since) {
		return q, invalid("`since` time (%d) cannot be after `until` time (%d)", q.since.Unix(), q.until.Unix())
	}
	return q, nil
}

// reader holds the permissions that decide which events a caller may see. A nil Grant allows all events.
type reader struct {
	*access.Grant
	hidesValues bool
}

// reader returns the caller's current permissions for reading events.
func (r *request) reader() reader {
	if r.own == nil {
		return reader{}
	}
	now := r.own.Refreshed()
	return reader{Grant: now.Grant(), hidesValues: !now.SeesAllValues()}
}

// seesEngine reports whether the caller may read the events of the local Docker Engine.
func (r reader) seesEngine() bool {
	return r.Grant == nil || r.LogOnly || r.Somewhere(access.Read, access.Engine)
}

// sees reports whether the caller may read the object that an event is about.
func (r reader) sees(e *events.Event) bool {
	if r.Grant == nil || r.LogOnly {
		return true
	}
	kinds := map[dockerevents.Type]access.Kind{
		dockerevents.ServiceEventType: access.Services, dockerevents.SecretEventType: access.Secrets, dockerevents.ConfigEventType: access.Configs,
		dockerevents.NetworkEventType: access.Networks, dockerevents.NodeEventType: access.Nodes,
	}
	kind, ok := kinds[e.Type]
	return ok && r.May(access.Read, kind, e.Stack)
}

// parseStamp parses a time as clients send it: seconds since 1970, with an optional
// fraction.
func parseStamp(v string) (time.Time, error) {
	if v == "" {
		return time.Time{}, nil
	}
	whole, fraction, _ := strings.Cut(v, ".")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return time.Time{}, fmt.Errorf("%q is not a number of seconds", v)
	}
	if len(fraction) > 9 {
		fraction = fraction[:9]
	}
	nanos, err := strconv.ParseUint("0"+fraction+strings.Repeat("0", 9-len(fraction)), 10, 32)
	if err != nil {
		return time.Time{}, fmt.Errorf("%q is not a number of seconds", v)
	}
	return time.Unix(seconds, int64(nanos)), nil
}

func stamp(t time.Time) string { return fmt.Sprintf("%d.%09d", t.Unix(), t.Nanosecond()) }

// getEvents returns the cluster's events and the local Docker Engine's events in one stream. Cluster events
// are produced as this manager applies changes. Past events are sorted by time, and new events are sent as
// they happen.
func (s *server) getEvents(w http.ResponseWriter, r *request) error {
	q, err := r.eventQuery()
	if err != nil {
		return err
	}
	if err := r.refuseHiddenLabels(q.filters); err != nil && r.reader().seesEngine() {
		return err
	}
	if w, err = r.stream(w, routeOnly); err != nil { // Permissions are checked separately for each event.
		return err
	}
	r.reader().hideExecFilters(q.filters)
	st := &eventStream{
		eventQuery: q, hub: s.events, engine: s.engine, version: r.version,
		local: !events.OnlyCluster(q.filters) && r.reader().seesEngine(), reader: r.reader, start: time.Now(), place: s.events.Now(),
	}
	ctx, cancel := context.WithCancel(r.Context())
	if !q.until.IsZero() {
		ctx, cancel = context.WithDeadline(r.Context(), q.until)
	}
	defer cancel()
	// Open the engine's stream first, so that its errors are returned with their
	// status.
	// Do not use ctx, because past events must be fetched from the engine even if the "until" deadline has passed.
	src, err := st.open(r.Context())
	if err != nil {
		return err
	}
	format := eventType(r.Header, r.version)
	w.Header().Set("Content-Type", format)
	w.WriteHeader(http.StatusOK)
	out := &eventWriter{w, http.NewResponseController(w), format == typeJSONSequence}
	err = st.write(ctx, out, src)
	if err == nil && (st.isPast() || errors.Is(ctx.Err(), context.DeadlineExceeded)) {
		return nil
	}
	// If the event stream ends abnormally, for example because the client has lost its permissions, the
	// client must see an error.
	if lost := r.lost(); lost != nil {
		_ = out.line(st.daemonEvent("disconnect", lost)) // fails if the client has disconnected
	} else if err != nil && r.Context().Err() == nil {
		s.log.Warn("event stream ended early", zap.Error(err))
	}
	panic(http.ErrAbortHandler)
}

// eventStream sends events to one client.
type eventStream struct {
	eventQuery
	hub     *events.Hub
	engine  *engine
	version version
	local   bool // includes the engine's events
	reader  func() reader
	start   time.Time // start of the request; earlier events count as past events
	place   uint64    // position of the cluster's first event after start
}

// hasPast reports whether the client requested past events.
func (st *eventStream) hasPast() bool { return !st.since.IsZero() || !st.until.IsZero() }

// isPast reports whether the client requested only past events.
func (st *eventStream) isPast() bool { return !st.until.IsZero() && st.until.Before(st.start) }

// open requests past events from Docker Engine, or new events if the client did not ask for past events. If
// the engine does not respond, open returns nil, so that the client still gets the cluster's events.
func (st *eventStream) open(ctx context.Context) (*engineEvents, error) {
	if !st.local {
		return nil, nil
	}
	since, until := time.Time{}, time.Time{}
	if st.hasPast() {
		since, until = st.since, st.start
		if st.isPast() {
			until = st.until
		}
	}
	src, err := st.engine.events(ctx, st.version, st.filters, since, until)
	if errdefs.IsUnavailable(err) {
		return nil, nil
	}
	return src, err
}

// write sends events until the client disconnects, or until the "until" time of the request.
func (st *eventStream) write(ctx context.Context, out *eventWriter, src *engineEvents) error {
	if err := out.flush(); err != nil { // Send the response header now, because clients wait for it.
		src.close()
		return err
	}
	since := time.Time{}
	if st.hasPast() {
		err := st.writePast(out, src)
		src.close()
		if err != nil || st.isPast() {
			return err
		}
		src, since = nil, st.start.Add(1)
	}
	var engine chan []byte // Docker Engine's events; nil, and so never ready, if they are not included in the stream
	if st.local {
		engine = make(chan []byte)
		ctx, stop := context.WithCancel(ctx)
		done := make(chan struct{})
		go func() {
			defer close(done)
			st.follow(ctx, src, since, engine)
		}()
		defer func() {
			stop()
			<-done
		}()
	}
	for place := st.place; ; {
		m, ready, err := st.hub.From(place)
		if err != nil {
			return err
		}
		if ready == nil {
			place++
			if m.TimeNano < st.start.Add(-clockSkew).UnixNano() || !events.Match(st.filters, &m.Message) || !st.reader().sees(&m) {
				continue
			}
			if err := out.message(&m.Message); err != nil {
				return err
			}
			continue
		}
		select {
		case line := <-engine:
			if !st.reader().seesEngine() {
				continue
			}
			if err := out.line(st.reader().engineEvent(line)); err != nil {
				return err
			}
		case <-ready:
		case <-ctx.Done():
			return nil
		}
	}
}

// writePast merges the past events of the cluster and the engine.
func (st *eventStream) writePast(out *eventWriter, src *engineEvents) error {
	may := st.reader()
	line, at, err := src.next()
	engineBefore := func(limit int64) error {
		for err == nil && at <= limit {
			if err := out.line(may.engineEvent(line)); err != nil {
				return err
			}
			line, at, err = src.next()
		}
		return nil
	}
	for _, m := range st.hub.Before(st.place) {
		late := !st.until.IsZero() && m.TimeNano > st.until.UnixNano()
		if m.TimeNano < st.since.UnixNano() && !st.since.IsZero() || late || !may.sees(&m) || !events.Match(st.filters, &m.Message) {
			continue
		}
		if err := engineBefore(m.TimeNano); err != nil {
			return err
		}
		if err := out.message(&m.Message); err != nil {
			return err
		}
	}
	return engineBefore(math.MaxInt64)
}

// eventWriter flushes each event to the client, and limits how long a slow client may block a write.
type eventWriter struct {
	w        http.ResponseWriter
	rc       *http.ResponseController
	sequence bool // sequence is true if events are written in the format application/json-seq.
}

func (w *eventWriter) message(m *dockerevents.Message) error {
	line, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return w.line(line)
}

// line writes one encoded event. It does nothing if line is nil.
func (w *eventWriter) line(line []byte) error {
	if line == nil {
		return nil
	}
	// The error is ignored, because connections that do not support deadlines have no slow readers.
	_ = w.rc.SetWriteDeadline(time.Now().Add(writeTime))
	if w.sequence {
		line = append([]byte{recordSeparator}, line...)
	}
	if _, err := w.w.Write(append(line, '\n')); err != nil {
		return err
	}
	return w.rc.Flush()
}

func (w *eventWriter) flush() error { return w.rc.Flush() }

// These are the media types for a stream of JSON values. application/json-seq puts a separator character
// before each value (RFC 7464).
const (
	typeJSON         = "application/json"
	typeJSONLines    = "application/jsonl"
	typeNDJSON       = "application/x-ndjson"
	typeJSONSequence = "application/json-seq"
)

const recordSeparator = 0x1e

// eventType returns the media type in which a client gets events: the first supported type that its Accept
// header names explicitly, or else the default for its API version.
func eventType(h http.Header, v version) string {
	for accepted := range strings.SplitSeq(strings.Join(h.Values("Accept"), ","), ",") {
		media, _, err := mime.ParseMediaType(strings.TrimSpace(accepted))
		if err == nil && slices.Contains([]string{typeJSONLines, typeNDJSON, typeJSONSequence}, media) {
			return media
		}
	}
	if v.less(newTypes) {
		return typeJSON // Older clients expect application/json, even though the stream contains several JSON values.
	}
	return typeJSONLines
}
