package sim

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// Kind is the kind of an operation.
type Kind string

const (
	Get    Kind = "get"
	Create Kind = "create"
	Update Kind = "update" // Update replaces the version of the object that the client read earlier.
	Delete Kind = "delete"

	theEnd Kind = "end" // marks the end of a history: operations ordered after it never took effect
)

// Call is an operation on one object.
type Call struct {
	Kind  Kind
	Name  string
	Value string // The value to write. No value is written twice.
	Was   string // For an Update, the value that the client read earlier.
	Seen  uint64 // For an Update, the version that the client read earlier.
}

// Outcome is the result of a call, as the client knows it.
type Outcome int

const (
	Unknown  Outcome = iota // The call may take effect now, later or never.
	Done                    // The call took effect.
	Missing                 // there is no such object
	Exists                  // the object exists already
	Conflict                // the object changed since it was read: nothing took effect
	Refused                 // nothing took effect; the object's state is unknown
)

func (o Outcome) String() string {
	return [...]string{"unknown", "done", "missing", "exists", "conflict", "refused"}[o]
}

// Answer is the result of a call, with the data that it returned.
type Answer struct {
	Outcome Outcome
	Value   string
	Version uint64
}

// History records operations as clients see them. It uses a logical clock that counts calls and returns, so
// the order of events is exact regardless of the system clock's resolution.
type History struct {
	mu    sync.Mutex
	begin time.Time
	clock int64
	ops   []*op
}

type op struct {
	client       int
	via          string
	call         Call
	answer       Answer
	begin, end   int64
	began, ended time.Duration
}

// NewHistory returns an empty history.
func NewHistory() *History { return &History{begin: time.Now()} }

// Begin records the start of calls that are made as one request. The function
// that it returns records their answers, one for each call.
func (h *History) Begin(client int, via string, calls ...Call) (end func(answers ...Answer)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	var begun []*op
	for _, c := range calls {
		o := &op{client: client, via: via, call: c, begin: h.clock, end: math.MaxInt64, began: time.Since(h.begin)}
		begun = append(begun, o)
		h.ops = append(h.ops, o)
	}
	return func(answers ...Answer) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.clock++
		for i, a := range answers {
			o := begun[i]
			o.answer, o.ended = a, time.Since(h.begin)
			if a.Outcome != Unknown {
				o.end = h.clock
			}
		}
	}
}

// Count returns the number of operations by outcome.
func (h *History) Count() map[Outcome]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := map[Outcome]int{}
	for _, o := range h.ops {
		n[o.answer.Outcome]++
	}
	return n
}

// Check returns the name of an object whose history is not linearizable, or "" if all histories are
// linearizable. It returns an error if checking one object takes longer than limit.
func (h *History) Check(limit time.Duration) (broken string, err error) {
	for _, name := range h.names() {
		var ops []porcupine.Operation
		for _, o := range h.of(name) {
			if o.answer.Outcome == Unknown && o.call.Kind == Get || o.answer.Outcome == Refused {
				continue // Refused calls and unanswered reads give no information about the object.
			}
			ops = append(ops, porcupine.Operation{ClientId: o.client, Input: o.call, Output: o.answer, Call: o.begin, Return: o.end})
		}
		// Add an end marker that comes after every answered operation. Operations that never took effect are
		// ordered after the marker. Without the marker, each of these operations could be placed anywhere,
		// and the linearizability search would try every position.
		ops = append(ops, porcupine.Operation{Input: Call{Kind: theEnd}, Output: Answer{Outcome: Done}, Call: math.MaxInt64 - 1, Return: math.MaxInt64})
		switch porcupine.CheckOperationsTimeout(model, ops, limit) {
		case porcupine.Illegal:
			return name, nil
		case porcupine.Unknown:
			return name, fmt.Errorf("%d operations on %s could not be judged in %s", len(ops), name, limit)
		}
	}
	return "", nil
}

func (h *History) names() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var names []string
	for _, o := range h.ops {
		if !slices.Contains(names, o.call.Name) {
			names = append(names, o.call.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (h *History) of(name string) []*op {
	h.mu.Lock()
	defer h.mu.Unlock()
	var ops []*op
	for _, o := range h.ops {
		if o.call.Name == name {
			ops = append(ops, o)
		}
	}
	slices.SortStableFunc(ops, func(a, b *op) int { return cmp.Compare(a.begin, b.begin) })
	return ops
}

// Dump writes the history of one object in readable form.
func (h *History) Dump(w io.Writer, name string) {
	for _, o := range h.of(name) {
		end := "      -"
		if o.ended > 0 {
			end = fmt.Sprintf("%7.3f", o.ended.Seconds())
		}
		var what strings.Builder
		fmt.Fprintf(&what, "%s %s", o.call.Kind, o.call.Value)
		if o.call.Kind == Update {
			fmt.Fprintf(&what, " for %s@%d", o.call.Was, o.call.Seen)
		}
		fmt.Fprintf(&what, ": %s", o.answer.Outcome)
		if o.answer.Value != "" {
			fmt.Fprintf(&what, " %s@%d", o.answer.Value, o.answer.Version)
		}
		fmt.Fprintf(w, "%7.3f %s  client %d via %s: %s\n", o.began.Seconds(), end, o.client, o.via, what.String())
	}
}

// state is the state of one object in the linearizability model.
type state struct {
	value string // "" if the object does not exist
	// version is a lower bound: the last version that a client read, or one
	// more than the version that was replaced. The cluster itself may also
	// write the object without changing the value.
	version uint64
	over    bool // The end marker of the history has been reached.
}

// model is the linearizability model of an object that can be created, read, deleted, and updated if it has
// not changed since it was read.
var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(s, input, output any) (bool, any) {
		return step(s.(state), input.(Call), output.(Answer))
	},
}

func step(s state, c Call, a Answer) (bool, state) {
	exists := s.value != ""
	switch a.Outcome {
	case Missing:
		return !exists, s
	case Exists, Conflict:
		return exists, s
	}
	switch {
	case s.over:
		return a.Outcome == Unknown, s
	case c.Kind == theEnd:
		return true, state{over: true}
	case c.Kind == Get:
		return exists && s.value == a.Value && a.Version >= s.version, state{value: s.value, version: a.Version}
	case c.Kind == Create:
		return !exists, state{value: c.Value, version: s.version + 1}
	case c.Kind == Update:
		return s.value == c.Was && s.version <= c.Seen, state{value: c.Value, version: c.Seen + 1}
	default: // Delete
		return exists, state{version: s.version + 1}
	}
}
