package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// shellPage is the data for the page that opens a shell in a task.
type shellPage struct {
	ID, Name, Service, Node string
	Running                 bool
}

// Command returns the CLI command that opens the same shell.
func (p shellPage) Command() string { return "shoal exec -it " + shellWord(p.Name) + " sh" }

func shell(v *visit) (any, error) {
	r, err := v.rights()
	if err != nil {
		return nil, err
	}
	if !r.May("exec service") {
		return nil, errdefs.ErrPermissionDenied.WithMessage("You do not have permission to run commands in tasks.")
	}
	t, _, err := v.conn.TaskInspectWithRaw(v.Context(), v.PathValue("id"))
	if err != nil {
		return nil, err
	}
	all, err := v.logOverview()
	if err != nil {
		return nil, err
	}
	names := v.taskNames(all)
	return shellPage{
		ID: t.ID, Name: names.name(t), Service: names.services[t.ServiceID], Node: names.nodes[t.NodeID],
		Running: t.Status.State == swarm.TaskStateRunning,
	}, nil
}

// startShell is a script that runs bash if the image has it, and sh otherwise. The script sets LANG because
// shells otherwise treat a letter such as ü as two characters.
const startShell = `export LANG="${LANG:-C.UTF-8}"; command -v bash >/dev/null && exec bash; exec sh`

const (
	// shellAhead is the maximum number of output chunks that the browser has been sent but has not displayed
	// yet. The limit lets the user immediately interrupt a command that produces endless output.
	shellAhead = 4
	// shellPing is how often the browser is pinged to check that it is still connected.
	shellPing = 20 * time.Second
	// shellCloseTimeout is the timeout for telling the browser why the shell exited.
	shellCloseTimeout = 5 * time.Second
)

// connectShell starts a shell in a task and connects it to the browser through a WebSocket. Binary messages
// carry the terminal's input and output. Text messages carry a new terminal size, an acknowledgment that an
// output chunk was displayed, or the reason why the shell exited.
func (s *console) connectShell(w http.ResponseWriter, r *http.Request) {
	v, err := s.visit(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer v.conn.Close()
	browser, err := websocket.Accept(w, r, nil) // Accept rejects cross-origin requests and writes the error response itself.
	if err != nil {
		return
	}
	defer browser.CloseNow() //nolint:errcheck // nothing is lost
	browser.SetReadLimit(api.MaxFrame)
	number := func(name string) uint {
		n, _ := strconv.ParseUint(r.URL.Query().Get(name), 10, 16)
		return uint(n)
	}
	body, to := io.Pipe()
	t := shellInputForwarder{browser: browser, to: to, shown: make(chan struct{}, shellAhead)}
	// This context outlives the request, so that a user who loses permission to use the shell is still told
	// why the shell was closed.
	here, leave := context.WithCancel(context.WithoutCancel(r.Context()))
	ctx, end := context.WithCancel(r.Context())
	// Close the input pipe, because the shell may be blocked waiting for input.
	defer context.AfterFunc(ctx, func() { _ = body.Close() })()
	var others sync.WaitGroup
	defer others.Wait()
	defer leave()
	gone := make(chan struct{})
	others.Go(func() {
		defer close(gone)
		defer end() // Stop the shell when the browser disconnects.
		t.run(here, api.Size{Height: number("height"), Width: number("width")})
	})
	others.Go(func() { pingBrowser(here, browser) })

	why := v.runShell(ctx, body, &t)
	end()
	_ = body.Close()
	limited, cancel := context.WithTimeout(here, shellCloseTimeout)
	defer cancel()
	// The error is ignored because the browser may have disconnected.
	_ = browser.Write(limited, websocket.MessageText, []byte(why))
	select {
	case <-gone: // The browser has closed the connection.
	case <-limited.Done():
	}
}

// runShell starts a shell that reads its input frames from body, and forwards the shell's output to the
// browser. It returns a message that tells the user why the shell ended.
func (v *visit) runShell(ctx context.Context, body io.Reader, t *shellInputForwarder) string {
	answer, err := v.cluster.Exec(ctx, v.PathValue("id"), body)
	if err != nil {
		return plain(err)
	}
	defer answer.Body.Close()
	for {
		kind, payload, err := api.ReadFrame(answer.Body)
		if cause := context.Cause(v.Context()); cause != nil {
			return plain(cause)
		}
		if err != nil {
			return "The connection to the task was lost, and the shell has ended."
		}
		if kind == api.FrameResult {
			return shellEnd(payload, t.typed.Load())
		}
		select {
		case t.shown <- struct{}{}:
		case <-ctx.Done():
			return ""
		}
		if t.browser.Write(ctx, websocket.MessageBinary, payload) != nil {
			return ""
		}
	}
}

// shellInputForwarder forwards input from the browser to the shell.
type shellInputForwarder struct {
	browser *websocket.Conn
	to      io.Writer
	// shown holds one element for each chunk of shell output that was sent to the browser but has not been
	// displayed yet.
	shown chan struct{}
	typed atomic.Bool
}

func (t *shellInputForwarder) run(ctx context.Context, size api.Size) {
	_ = api.WriteFrameJSON(t.to, api.FrameOptions, api.ExecOptions{ // This write fails if the API rejects the request for a shell.
		Cmd: []string{"sh", "-c", startShell}, Env: []string{"TERM=xterm-256color"}, TTY: true, Stdin: true, Size: size,
	})
	for {
		kind, message, err := t.browser.Read(ctx)
		if err != nil {
			return
		}
		// Write errors are ignored. Writes fail once the shell has exited, and the browser is about to be
		// told about the exit.
		if kind == websocket.MessageBinary {
			t.typed.Store(true)
			_ = api.WriteFrame(t.to, api.FrameStdin, message)
			continue
		}
		var size api.Size
		if json.Unmarshal(message, &size) == nil && size != (api.Size{}) {
			_ = api.WriteFrameJSON(t.to, api.FrameSize, size)
			continue
		}
		select {
		case <-t.shown:
		default:
		}
	}
}

func pingBrowser(ctx context.Context, browser *websocket.Conn) {
	tick := time.NewTicker(shellPing)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		limited, cancel := context.WithTimeout(ctx, shellPing)
		err := browser.Ping(limited)
		cancel()
		if err != nil {
			_ = browser.CloseNow() // Closing the connection also stops the goroutine that reads from it.
			return
		}
	}
}

// shellEnd returns a message that describes how a shell exited. typed reports whether the user typed anything
// into the shell.
func shellEnd(payload []byte, typed bool) string {
	var result api.ExecResult
	err := json.Unmarshal(payload, &result)
	if err == nil && result.Error != "" {
		err = errors.New(result.Error)
	}
	switch {
	case err != nil:
		return cmp.Or(plain(err), "The shell has ended.")
	// Shells and container engines use these exit codes when a program cannot be found or run.
	case !typed && (result.ExitCode == 126 || result.ExitCode == 127):
		return "The image of this task has no shell: neither bash nor sh."
	case result.ExitCode != 0:
		return fmt.Sprintf("The shell has ended with exit code %d.", result.ExitCode)
	}
	return "The shell has ended."
}
