package logstore

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/logstream"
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
					reports[i].LastLines = c.lastLines(ctx, r)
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
func (c *Collector) lastLines(ctx context.Context, r api.TaskReport) []api.LogLine {
	if container := r.Status.ContainerStatus; container != nil {
		if lines, ok := c.lastLinesOfFile(container.ContainerID); ok {
			return api.LimitLastLines(lines)
		}
	}
	body, tty, err := c.engine.Logs(ctx, r.TaskID, api.LogOptions{Stdout: true, Stderr: true, Timestamps: true, Tail: strconv.Itoa(api.MaxLastLines)})
	if err != nil {
		return nil
	}
	defer body.Close()
	var lines []api.LogLine
	err = logstream.ReadEngine(body, tty, false, func(m logstream.Message) bool {
		lines = append(lines, lastLine(m.Time, m.Stream, m.Text))
		return true
	})
	if err != nil {
		return nil
	}
	return api.LimitLastLines(lines)
}

// lastLinesOfFile reads the end of a json-file log, because the engine is often slow or stopped when tasks fail.
// It returns false if the engine must be asked.
func (c *Collector) lastLinesOfFile(containerID string) (lines []api.LogLine, ok bool) {
	s := c.find(containerID)
	if s == nil || s.info.Load() == nil || s.info.Load().LogPath == "" {
		return nil, false
	}
	f, err := os.Open(s.info.Load().LogPath)
	if err != nil {
		return nil, false
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, false
	}
	end := make([]byte, min(size, maxJSONLine))
	if _, err := f.ReadAt(end, size-int64(len(end))); err != nil {
		return nil, false
	}
	var parser lineParser
	for line := range bytes.Lines(end) {
		if r, ok := parser.parse(line); ok { // The first line may be incomplete.
			lines = append(lines, lastLine(utc(r.Time), r.Stream, r.Text))
		}
	}
	rotated, _ := filepath.Glob(f.Name() + ".*")
	return lines, len(lines) >= api.MaxLastLines || len(rotated) == 0
}

func lastLine(at time.Time, stream byte, text []byte) api.LogLine {
	line := api.LogLine{Time: at, Stream: api.LogStdout, Text: strings.TrimRight(string(text), "\r\n")}
	if stream == logstream.Stderr {
		line.Stream = api.LogStderr
	}
	return line
}
