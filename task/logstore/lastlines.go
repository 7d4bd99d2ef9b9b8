package logstore

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/lib/logstream"
)

// lastLinesTimeout is how long a slow engine may delay a batch of reports.
const lastLinesTimeout = time.Second

// WithLastLines returns a function that adds the end of their output to the reports of tasks that have just failed,
// and then calls report. The lines cannot follow later, because managers take a task's last change for its end.
func (c *Collector) WithLastLines(report func([]api.TaskReport)) func([]api.TaskReport) {
	return func(reports []api.TaskReport) {
		if slices.ContainsFunc(reports, c.needsLastLines) {
			ctx, cancel := context.WithTimeout(context.Background(), lastLinesTimeout)
			defer cancel()
			reports = slices.Clone(reports)
			for i, r := range reports {
				if c.needsLastLines(r) {
					reports[i].LastLines = c.lastLines(ctx, r.TaskID)
				}
			}
		}
		report(reports)
	}
}

func (c *Collector) needsLastLines(r api.TaskReport) bool {
	s := c.state.Load()
	if r.Status.State != swarm.TaskStateFailed || s == nil || s.LogLimits.Off || s.Tasks[r.TaskID] == nil {
		return false
	}
	t := s.Tasks[r.TaskID].Task
	return !api.Terminal(t.Status.State) && (t.OneOff == nil || t.OneOff.Kind != api.OneOffRun)
}

// lastLines returns nil if the log cannot be read, because the report matters more than the lines.
func (c *Collector) lastLines(ctx context.Context, taskID string) []api.LogLine {
	body, tty, err := c.engine.Logs(ctx, taskID, api.LogOptions{Stdout: true, Stderr: true, Timestamps: true, Tail: strconv.Itoa(api.MaxLastLines)})
	if err != nil {
		return nil
	}
	defer body.Close()
	var lines []api.LogLine
	err = logstream.ReadEngine(body, tty, false, func(m logstream.Message) bool {
		line := api.LogLine{Time: m.Time, Stream: api.LogStdout, Text: strings.TrimRight(string(m.Text), "\r\n")}
		if m.Stream == logstream.Stderr {
			line.Stream = api.LogStderr
		}
		lines = append(lines, line)
		return true
	})
	if err != nil {
		return nil
	}
	return api.LimitLastLines(lines)
}
