package engine

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/pkg/stdcopy"
)

// outputLine is a line that an application has written to its standard output.
type outputLine struct {
	at   time.Time
	text string
}

func (c *instance) print(text string) {
	c.output = append(c.output, outputLine{at: time.Now(), text: text + "\n"})
	c.notify()
}

// streamType returns the media type of a stream of output, which has frames unless it comes from a terminal.
func streamType(tty bool) string {
	if tty {
		return types.MediaTypeRawStream
	}
	return types.MediaTypeMultiplexedStream
}

func stdoutOf(w io.Writer, tty bool) io.Writer {
	if tty {
		return w
	}
	return stdcopy.NewStdWriter(w, stdcopy.Stdout)
}

// followOutput calls write for each line of a container from the index next on, until done returns true or write
// returns false. It takes the engine's lock, and holds it for done, but not for write.
func (e *Engine) followOutput(ctx context.Context, c *instance, next int, done func() bool, write func(outputLine) bool) {
	for last := false; !last; {
		e.mu.Lock()
		err := e.await(ctx, c, func() bool { return len(c.output) > next || done() })
		lines := c.output[next:]
		last = done()
		e.unlock()
		for _, line := range lines {
			if err != nil || !write(line) {
				return
			}
		}
		next += len(lines)
		last = last || err != nil
	}
}

func (e *Engine) containerLogs(r *call, c *instance) (any, error) {
	switch {
	case !r.flag("stdout") && !r.flag("stderr"):
		return nil, invalid("Bad parameters: you must choose at least one stream")
	case c.removing:
		return nil, conflict("can not get logs from container which is dead or marked for removal")
	case c.host.LogConfig.Type == "none":
		return nil, notImplemented("configured logging driver does not support reading")
	}
	since, until, err := r.period()
	if err != nil {
		return nil, err
	}
	first := 0
	if tail, err := strconv.Atoi(r.query("tail")); err == nil && tail >= 0 {
		first = max(0, len(c.output)-tail)
	}
	follow := r.flag("follow")
	return stream(func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", streamType(c.config.Tty))
		flush(w)
		stdout := stdoutOf(w, c.config.Tty)
		e.followOutput(r.Context(), c, first, func() bool { return !follow || c.process == nil }, func(line outputLine) bool {
			if until.Unix() > 0 && line.at.After(until) {
				return false
			}
			if !r.flag("stdout") || line.at.Before(since) {
				return true
			}
			if r.flag("details") { // The line has no attributes, but Docker still writes the space after them.
				line.text = " " + line.text
			}
			if r.flag("timestamps") {
				line.text = line.at.UTC().Format("2006-01-02T15:04:05.000000000Z") + " " + line.text
			}
			_, err := io.WriteString(stdout, line.text)
			return err == nil && flush(w)
		})
	}), nil
}

// attachContainer sends a container's output until its next exit. Applications ignore their input.
func (e *Engine) attachContainer(r *call, c *instance) (any, error) {
	if c.process != nil && c.process.paused {
		return nil, conflict("container %s is paused, unpause the container before attach", r.PathValue("id"))
	}
	first := len(c.output)
	if r.flag("logs") {
		first = 0
	}
	exits, follow := c.exits, r.flag("stream")
	return hijacked(r, c.config.Tty, func(stdout io.Writer) {
		e.followOutput(r.life, c, first, func() bool { return !follow || c.exits > exits || c.removed }, func(line outputLine) bool {
			if !r.flag("stdout") {
				return true
			}
			_, err := io.WriteString(stdout, line.text)
			return err == nil
		})
	}), nil
}

// hijacked returns an answer that takes over the connection, discards the client's input, and closes the connection
// when write returns.
func hijacked(r *call, tty bool, write func(stdout io.Writer)) stream {
	return func(w http.ResponseWriter) {
		conn, input, err := http.NewResponseController(w).Hijack()
		if err != nil {
			writeError(w, http.StatusInternalServerError, "take over the connection: %v", err)
			return
		}
		defer conn.Close()
		head := "HTTP/1.1 200 OK\r\n"
		if r.Header.Get("Upgrade") != "" {
			head = "HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"
		}
		// Errors mean that the client has left. The command runs to its end all the same.
		_, _ = io.WriteString(conn, head+"Content-Type: "+streamType(tty)+"\r\n\r\n")
		go func() { _, _ = io.Copy(io.Discard, input.Reader) }()
		write(stdoutOf(conn, tty))
	}
}

func (e *Engine) resizeContainer(_ *call, c *instance) (any, error) {
	if c.process == nil {
		return nil, conflict("container %s is not running", c.id)
	}
	return struct{}{}, nil
}
