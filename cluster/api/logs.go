package api

import (
	"slices"
	"strings"
	"time"
)

// LogQuery selects lines from the log store of one node.
type LogQuery struct {
	// Services and Tasks hold IDs. A line is selected if its service or its task is listed.
	Services []string `json:",omitempty"`
	Tasks    []string `json:",omitempty"`
	// TaskServices holds the IDs of the services of Tasks, so that the node need not search all services.
	TaskServices []string `json:",omitempty"`
	// List asks for no lines. The index then has all stored services, the tasks whose IDs start with an entry of Tasks,
	// and the tasks whose names are in Slots.
	List           bool      `json:",omitempty"`
	Slots          []string  `json:",omitempty"`
	Stdout, Stderr bool      `json:",omitempty"`
	Since, Until   time.Time `json:",omitzero"`
	Grep           string    `json:",omitempty"` // a regular expression
	// Tail is the number of matching lines to return from the end, or nil for all. With PerTask, it applies to each task.
	Tail    *int `json:",omitempty"`
	PerTask bool `json:",omitempty"`
	// Inspectable tells the leader that a client will inspect the tasks in the answer, although they may have been removed.
	Inspectable bool `json:",omitempty"`
	// Access asks the leader to relay the node's access log instead of querying its log store.
	Access *AccessOptions `json:",omitempty"`
}

// LogIndex is the start of a node's answer to a LogQuery. The lines that follow refer to Tasks by position.
type LogIndex struct {
	Services []LoggedService `json:",omitempty"`
	Tasks    []LoggedTask    `json:",omitempty"`
}

// LoggedService is a service with stored logs. It may have been removed.
type LoggedService struct {
	ID, Name string
	Stack    string `json:",omitempty"`
}

// LoggedTask is a task with stored logs. It may have been removed. An entry without an ID stands for a whole service.
type LoggedTask struct {
	ID, ServiceID string
	Name          string // the result of SlotName, such as web.1
	Details       string `json:",omitempty"` // the attributes of the log driver, encoded as in Docker's API
	// Last is the time of the task's newest stored line, whether or not the query selects that line.
	Last time.Time `json:",omitzero"`
	// Behind is true if the engine may have newer lines that could not be stored before the answer.
	Behind bool `json:",omitempty"`
}

// The values of LogLine.Stream.
const (
	LogStdout = "stdout"
	LogStderr = "stderr"
	LogAccess = "access" // The line is a request from the access log of the reverse proxy.
	LogGap    = "gap"    // The text says which lines are missing, and why.
	LogError  = "error"  // The text says why the response ends early.
)

// LogLine is a line of a task's output, or a message about the log.
type LogLine struct {
	Time    time.Time `json:",omitzero"`
	Service string    `json:",omitempty"`
	Task    string    `json:",omitempty"` // the task's name without its ID, such as web.1
	TaskID  string    `json:",omitempty"`
	Node    string    `json:",omitempty"` // the node's hostname, or its ID if the node was removed
	Stream  string
	Text    string // without the final line break
}

// LogEntry is a line in the response to a search of the logs.
type LogEntry struct {
	LogLine
	// Request is set for LogAccess. Time is then the end of the request, and the line's task is the one that got the request,
	// as far as it is still known.
	Request *LoggedRequest `json:",omitempty"`
}

// These limit the end of a failed task's output, which the cluster state keeps in case the task's node is lost.
const (
	MaxLastLines     = 50
	maxLastLinesText = 4 << 10
	maxLastLineText  = 1 << 10
)

// LimitLastLines returns as many lines from the end as the cluster state keeps, with only Time, Stream and Text.
func LimitLastLines(lines []LogLine) (kept []LogLine) {
	size := 0
	for _, l := range slices.Backward(lines) {
		if len(l.Text) > maxLastLineText {
			l.Text = strings.ToValidUTF8(l.Text[:maxLastLineText-len("...")], "") + "..."
		}
		if l.Stream != LogStderr {
			l.Stream = LogStdout
		}
		size += len(l.Text)
		if size > maxLastLinesText || len(kept) == MaxLastLines {
			break
		}
		kept = append(kept, LogLine{Time: l.Time, Stream: l.Stream, Text: l.Text})
	}
	slices.Reverse(kept)
	return kept
}

// LastLines returns the saved end of a failed task's output.
func (t *Task) LastLines() []LogLine {
	if t.Reason == nil {
		return nil
	}
	return t.Reason.LastLines
}

// WithoutLastLines returns the reason as clients see it. The reason may be nil.
func (r *Reason) WithoutLastLines() *Reason {
	if r == nil || r.LastLines == nil {
		return r
	}
	out := *r
	out.LastLines = nil
	return &out
}
